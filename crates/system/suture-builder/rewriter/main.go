// Command rewriter changes a fix so that it needs no new layout and no new initialiser.
//
// It runs where the program is built, with the program's toolchain. Its arguments are the files of
// a request and of the answer. What it can't rewrite stays as it is, and the comparison refuses that.
//
// For a program of which only some packages can be rebuilt, it also finds the changes that the others may have compiled in.
package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"os"
	"runtime"
)

type request struct {
	// Packages has the main package or its files, and Tags its build tags.
	Packages []string
	Tags     string
	// Before has the old text of each file that the fix changes. That of a new file is empty.
	Before map[string]string
	// Values has the author's decisions, by TYPE.FIELD or PACKAGE.VARIABLE.
	Values map[string]string
	// Compatible names the types that reflection doesn't copy, compare or print.
	Compatible []string
	// Shadow has the files of the package shadow.
	Shadow map[string]string
	// Cache is a directory for the compiler's verdicts. With one, the surfaces of Packages are checked, and nothing is rewritten.
	Cache string
	// Main is the program's main package, if it is known. A module may have other commands too.
	Main string
	// Flags are more flags for `go list`.
	Flags []string
}

type answer struct {
	Files map[string]string
	Notes []string
	// Obstacles says for a symbol why it was not rewritten.
	Obstacles map[string]string
	// Changed has the linker's names of the packages whose surfaces were checked.
	Changed []string
}

var toolchain = runtime.Version()

type rewriter struct {
	request
	answer
	old, fixed *program
	edits      map[*source][]edit
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func main() {
	r := rewriter{answer: answer{map[string]string{}, []string{}, map[string]string{}, []string{}}, edits: map[*source][]edit{}}
	text, err := os.ReadFile(os.Args[1])
	check(err)
	check(json.Unmarshal(text, &r.request))
	r.old, r.fixed = load(&r.request)
	if r.Cache != "" {
		r.checkSurfaces()
	} else {
		for _, unit := range r.fixed.changed() {
			r.rewrite(unit)
		}
		r.applyEdits()
	}
	text, err = json.Marshal(r.answer)
	check(err)
	check(os.WriteFile(os.Args[2], text, 0o644))
}

func (r *rewriter) rewrite(fixed *unit) {
	old := r.old.unit(fixed.ImportPath)
	for _, file := range fixed.files {
		for _, declaration := range file.tree.Decls {
			group, ok := declaration.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, spec := range group.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					r.refuse(fixed.symbol(spec.Name.Name), r.keepLayout(file, spec, old))
				case *ast.ValueSpec:
					r.refuse(fixed.symbol("init"), r.postpone(file, spec, old))
				}
			}
		}
	}
}

func (r *rewriter) refuse(symbol string, why error) {
	if why != nil && r.Obstacles[symbol] == "" {
		r.Obstacles[symbol] = why.Error()
	}
}

func (r *rewriter) note(format string, values ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, values...))
}

// stated returns the author's value for a name, which they may have qualified by its package.
func (r *rewriter) stated(in *unit, name string) string {
	for _, key := range []string{in.symbol(name), in.Name + "." + name, name} {
		if value := r.Values[key]; value != "" {
			return value
		}
	}
	return ""
}
