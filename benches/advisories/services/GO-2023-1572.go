package main

import (
	"bytes"
	"encoding/binary"

	"golang.org/x/image/tiff"
)

// file returns a grey image of one pixel, with this many widths and this size of its strip.
func file(widths, strip uint32) *bytes.Reader {
	data := []byte("II*\x00\x0a\x00\x00\x00" + "\x2a\x00" + "\x06\x00")
	for _, entry := range [][3]uint32{{256, widths, 1}, {257, 1, 1}, {258, 1, 8}, {262, 1, 1}, {273, 1, 8}, {279, 1, strip}} {
		data = must(binary.Append(data, binary.LittleEndian, [3]uint32{entry[0] | 4<<16, entry[1], entry[2]}))
	}
	return bytes.NewReader(data)
}

func use() any {
	return []any{must(tiff.DecodeConfig(file(1, 1))).Width, must(tiff.Decode(file(1, 1))).At(0, 0)}
}

var probes = attacks{
	"entry": func() bool { return allocates(100, func() { tiff.DecodeConfig(file(64<<20, 1)) }) },
	"strip": func() bool { return allocates(100, func() { tiff.Decode(file(1, 256<<20)) }) },
}
