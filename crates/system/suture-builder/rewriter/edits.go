package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"sort"
	"strings"
)

// An edit replaces a range of bytes. Lines keep their numbers.
type edit struct {
	from, to int
	text     string
	// isLast puts it after the other insertions at its place.
	isLast bool
}

func offset(at token.Pos) int { return positions.PositionFor(at, false).Offset }

func (s *source) of(node ast.Node) string { return s.text[offset(node.Pos()):offset(node.End())] }

func (r *rewriter) replace(in *source, from, to token.Pos, text string) {
	lines := strings.Repeat("\n", strings.Count(in.text[offset(from):offset(to)], "\n"))
	r.edits[in] = append(r.edits[in], edit{offset(from), offset(to), text + lines, false})
}

func (r *rewriter) insert(in *source, at token.Pos, text string) { r.replace(in, at, at, text) }

// remove takes an element out of a list, with the separator after it.
func (r *rewriter) remove(in *source, node ast.Node) {
	rest := in.text[offset(node.End()):]
	r.replace(in, node.Pos(), node.End()+token.Pos(len(rest)-len(strings.TrimLeft(rest, " \t,;"))), "")
}

func (r *rewriter) declare(in *source, format string, values ...any) {
	r.edits[in] = append(r.edits[in], edit{len(in.text), len(in.text), "\n" + fmt.Sprintf(format, values...) + "\n", true})
}

// imported returns a name under which the file can use a package, whatever it declares itself.
func (r *rewriter) imported(in *source, path string) string {
	name := fmt.Sprintf("suture%d", len(r.edits[in]))
	r.insert(in, in.tree.Name.End(), fmt.Sprintf("; import %s %q", name, strings.TrimPrefix(path, "vendor/")))
	return name
}

func (r *rewriter) applyEdits() {
	for file, edits := range r.edits {
		sort.SliceStable(edits, func(i, j int) bool {
			one, other := edits[i], edits[j]
			if one.from != other.from {
				return one.from < other.from
			}
			return one.to < other.to || one.to == other.to && other.isLast && !one.isLast
		})
		var text strings.Builder
		done := 0
		for _, next := range edits {
			// An earlier edit may have removed its place.
			if next.from >= done {
				text.WriteString(file.text[done:next.from] + next.text)
				done = next.to
			}
		}
		r.Files[file.path] = text.String() + file.text[done:]
	}
}
