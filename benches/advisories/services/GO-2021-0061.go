package main

import (
	"bytes"
	"fmt"
	"strings"

	yaml "gopkg.in/yaml.v2"
)

// Each level has eight aliases of the level before.
func aliases(levels int) []byte {
	document := "l0: &l0 [x]\n"
	for level := range levels {
		document += fmt.Sprintf("l%d: &l%[1]d [%s]\n", level+1, strings.Repeat(fmt.Sprintf("*l%d, ", level), 8))
	}
	return []byte(document)
}

func use() any {
	var settings, shared any
	check(yaml.Unmarshal([]byte("base: &base {port: 80}\nsite: {<<: *base, name: shop}"), &settings))
	check(yaml.Unmarshal(aliases(3), &shared))
	return []any{settings, shared}
}

var probes = attacks{
	"decoder":   func() bool { return yaml.NewDecoder(bytes.NewReader(aliases(5))).Decode(new(any)) == nil },
	"strict":    func() bool { return yaml.UnmarshalStrict(aliases(5), new(any)) == nil },
	"unmarshal": func() bool { return yaml.Unmarshal(aliases(4), new(any)) == nil },
}
