package main

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/consensys/gnark-crypto/ecc/bn254/fr"
	"github.com/consensys/gnark-crypto/field/goldilocks"
)

func init() { patience = time.Minute }

func use() any {
	var first, second fr.Vector
	encoded := must((&fr.Vector{fr.NewElement(3), fr.NewElement(5)}).MarshalBinary())
	check(first.UnmarshalBinary(encoded))
	_, err, done := second.AsyncReadFrom(bytes.NewReader(encoded))
	return []any{first.String(), err, <-done, second.String()}
}

// A header announces this many elements, and none follow.
func header(elements uint32) []byte { return binary.BigEndian.AppendUint32(nil, elements) }

var probes = attacks{
	// Here the fixed version still allocates 4 GiB, but not the 5 GiB that the header asks for.
	"async": func() bool {
		return allocates(4600, func() { new(fr.Vector).AsyncReadFrom(bytes.NewReader(header(160 << 20))) })
	},
	"other-field": func() bool { return allocates(32, func() { new(goldilocks.Vector).UnmarshalBinary(header(8 << 20)) }) },
	"read": func() bool {
		return allocates(32, func() { new(fr.Vector).ReadFrom(bytes.NewReader(header(2 << 20))) })
	},
	"unmarshal": func() bool { return allocates(32, func() { new(fr.Vector).UnmarshalBinary(header(2 << 20)) }) },
}
