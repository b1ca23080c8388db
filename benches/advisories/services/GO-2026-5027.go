package main

import (
	"strings"

	"golang.org/x/net/html"
)

func render(page string) string {
	var output strings.Builder
	check(html.Render(&output, must(html.Parse(strings.NewReader(page)))))
	return output.String()
}

func use() any {
	return render(`<style>a > b {}</style><p class=x>1 &lt; 2<svg><foreignObject><style>c > d {}</style></foreignObject></svg>`)
}

// The table moves an HTML element below a MathML one, where a browser reads its text as markup.
func smuggles(parent, element string) bool {
	return strings.Contains(render("<math><"+parent+"><table><malignmark><"+element+"><video onplay=run()>"), "<video")
}

var probes = attacks{
	"iframe":  func() bool { return smuggles("mo", "iframe") },
	"noembed": func() bool { return smuggles("mn", "noembed") },
	"xmp":     func() bool { return smuggles("mi", "xmp") },
}
