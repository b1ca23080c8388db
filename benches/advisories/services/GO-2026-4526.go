package main

import "github.com/antchfx/xpath"

// A leaf is a document of one node.
type leaf struct{ xpath.NodeNavigator }

func (leaf) NodeType() xpath.NodeType        { return xpath.ElementNode }
func (leaf) Value() string                   { return "7" }
func (leaf) Copy() xpath.NodeNavigator       { return leaf{} }
func (leaf) MoveTo(xpath.NodeNavigator) bool { return true }

var filter, sum, comparison = xpath.MustCompile("self::node()[. > 3]"), xpath.MustCompile("number(.) + 1"), xpath.MustCompile(". = 7")

func matches(expression *xpath.Expr) (count int) {
	for nodes := expression.Select(leaf{}); count < 1000 && nodes.MoveNext(); {
		count++
	}
	return count
}

func use() any { return []any{matches(filter), sum.Evaluate(leaf{}), comparison.Evaluate(leaf{})} }

var probes = attacks{
	"kept-expression": func() bool { return matches(comparison) > 1 },
	"new-expression":  func() bool { return matches(xpath.MustCompile("2 < 3")) > 1 },
}
