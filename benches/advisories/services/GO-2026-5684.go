package main

import (
	"strings"

	"github.com/ipld/go-ipld-prime/codec"
	"github.com/ipld/go-ipld-prime/codec/dagcbor"
	"github.com/ipld/go-ipld-prime/codec/dagjson"
	"github.com/ipld/go-ipld-prime/node/basicnode"
)

func nests(decode codec.Decoder, depth int, open, leaf, end string) bool {
	return decode(basicnode.Prototype.Any.NewBuilder(), strings.NewReader(strings.Repeat(open, depth)+leaf+strings.Repeat(end, depth))) == nil
}

func cborLists(depth int) bool { return nests(dagcbor.Decode, depth, "\x81", "\x01", "") }
func cborMaps(depth int) bool  { return nests(dagcbor.Decode, depth, "\xa1\x61k", "\x01", "") }
func jsonLists(depth int) bool { return nests(dagjson.Decode, depth, "[", "1", "]") }
func jsonMaps(depth int) bool  { return nests(dagjson.Decode, depth, `{"k":`, "1", "}") }

func use() any {
	builder, encoded := basicnode.Prototype.Any.NewBuilder(), new(strings.Builder)
	check(dagjson.Decode(builder, strings.NewReader(`{"name":"block","sizes":[1,2,3]}`)))
	check(dagcbor.Encode(builder.Build(), encoded))
	return []any{encoded, cborLists(1024), cborMaps(1024), jsonLists(1024), jsonMaps(1024)}
}

var probes = attacks{
	"cbor-lists": func() bool { return cborLists(1025) },
	"cbor-maps":  func() bool { return cborMaps(1025) },
	"json-lists": func() bool { return jsonLists(1025) },
	"json-maps":  func() bool { return jsonMaps(1025) },
}
