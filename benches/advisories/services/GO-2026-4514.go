package main

import "github.com/buger/jsonparser"

func remove(document string, path ...string) string {
	return string(jsonparser.Delete([]byte(document), path...))
}

func use() any {
	const document = `{"user":{"name":"ada","token":"x"},"tags":[1,2,3]}`
	return []string{remove(document, "tags"), remove(document, "user", "token"), remove(document, "tags", "[1]"), remove(document, "none")}
}

func mangles(document string, path ...string) func() bool {
	return func() bool { return remove(document, path...) != document }
}

var probes = attacks{
	"element": mangles(`{"[0]":`, "[0]"),
	"key":     mangles(`{"user":`, "user"),
	"parent":  mangles(`{"user": `, "user", "token"),
}
