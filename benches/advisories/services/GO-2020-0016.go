package main

import (
	"bytes"
	"io"
	"strings"

	"github.com/ulikunitz/xz"
)

var archive = func() []byte {
	var file bytes.Buffer
	writer := must(xz.NewWriter(&file))
	must(io.WriteString(writer, strings.Repeat("a line of text\n", 50)))
	check(writer.Close())
	return file.Bytes()
}()

func use() any { return string(must(io.ReadAll(must(xz.NewReader(bytes.NewReader(archive)))))) }

// After the stream's header comes an index, with a number that doesn't end. No valid number has more than ten bytes.
func keepsReading(index string) bool {
	number := bytes.NewReader(bytes.Repeat([]byte{0x80}, 1<<16))
	io.ReadAll(must(xz.NewReader(io.MultiReader(bytes.NewReader(archive[:12]), strings.NewReader(index), number))))
	return number.Size()-int64(number.Len()) > 11
}

var probes = attacks{
	"count":  func() bool { return keepsReading("\x00") },
	"record": func() bool { return keepsReading("\x00\x01") },
}
