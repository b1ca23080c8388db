package main

import (
	"io"
	"strings"

	"golang.org/x/net/html"
)

func render(page string) string {
	var output strings.Builder
	check(html.Render(&output, must(html.Parse(strings.NewReader(page)))))
	return output.String()
}

func use() any {
	return render(`<!DOCTYPE html PUBLIC "-//Shop//DTD Page//EN" 'the "page".dtd'><p>text`)
}

// A closing bracket ends the declaration, even inside quotes.
func smuggles(identifiers string) bool {
	return strings.Contains(render("<!DOCTYPE html "+identifiers+` "x&gt;&lt;video onplay=run()&gt;">`), "><video")
}

var probes = attacks{
	"both-quotes": func() bool {
		return html.Render(io.Discard, &html.Node{Type: html.DoctypeNode, Data: "html", Attr: []html.Attribute{{Key: "system", Val: `a"b'c`}}}) == nil
	},
	"public": func() bool { return smuggles("PUBLIC") },
	"second": func() bool { return smuggles(`PUBLIC "shop"`) },
	"system": func() bool { return smuggles("SYSTEM") },
}
