package main

import (
	"strings"

	"golang.org/x/net/html"
)

func parse(page string) *html.Node { return must(html.Parse(strings.NewReader(page))) }

func use() any {
	var output strings.Builder
	check(html.Render(&output, parse(`<p><span>one</span><svg><title><span>two</span></title><g></g></svg><x-tag>three</x-tag>`)))
	return output.String()
}

// A browser ignores this end tag, and keeps the text inside the HTML element.
func closes(outer, inner string) bool {
	for node := range parse("<" + outer + "><" + inner + "><label></" + inner + ">text").Descendants() {
		if node.Type == html.TextNode {
			return node.Parent.Data != "label"
		}
	}
	return true
}

var probes = attacks{
	"mathml": func() bool { return closes("math", "mi") },
	"svg":    func() bool { return closes("svg", "title") },
}
