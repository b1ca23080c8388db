package main

import "github.com/open-policy-agent/opa/ast"

var forbidden = map[string]struct{}{"upper": {}, "strings.reverse": {}}
var kept = compile("allow { true }")

func compile(rules string) *ast.Compiler {
	compiler := ast.NewCompiler().WithUnsafeBuiltins(forbidden)
	compiler.Compile(map[string]*ast.Module{"policy": ast.MustParseModule("package shop\n" + rules)})
	return compiler
}

func accepts(rules string) bool { return !compile(rules).Failed() }

func queries(query string) bool {
	return succeeds(kept.QueryCompiler().Compile(ast.MustParseBody(query)))
}

func use() any {
	return []bool{accepts(`p { lower("A") with lower as trim_space }`), accepts(`p { upper("a") }`), queries("data.shop.allow")}
}

var probes = attacks{
	"builtin":  func() bool { return accepts(`p { lower("A") with lower as upper }`) },
	"dotted":   func() bool { return accepts(`p { lower("A") with lower as strings.reverse }`) },
	"function": func() bool { return accepts("f(x) = x\n" + `p { f("a") with f as upper }`) },
	"query":    func() bool { return queries(`lower("A") with lower as upper`) },
	"target":   func() bool { return accepts(`p { true with upper as lower }`) },
}
