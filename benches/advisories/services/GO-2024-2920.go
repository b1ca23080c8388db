package main

import (
	"strings"

	"github.com/vektah/gqlparser/v2/ast"
	"github.com/vektah/gqlparser/v2/parser"
)

// The fixed version limits a schema to 15,000 tokens, and sets no limit for queries.
func schema(directives int) *ast.Source {
	return &ast.Source{Input: "scalar Date" + strings.Repeat(" @d", directives)}
}

func use() any {
	query := must(parser.ParseQuery(&ast.Source{Input: `query Shop { item(id: 7) @cached { name price } }`}))
	return []any{query.Operations[0].Name, len(must(parser.ParseSchema(schema(7499))).Definitions[0].Directives)}
}

var probes = attacks{
	"schema":  func() bool { return succeeds(parser.ParseSchema(schema(7500))) },
	"schemas": func() bool { return succeeds(parser.ParseSchemas(schema(1), schema(30000))) },
}
