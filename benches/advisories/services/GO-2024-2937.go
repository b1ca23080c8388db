package main

import (
	"bytes"
	"encoding/binary"

	"golang.org/x/image/tiff"
)

// colour decodes an image of one pixel with a palette of two colours.
func colour(index byte) any {
	data := append([]byte("II*\x00\x16\x00\x00\x00"), index, 0)
	data = append(data, "rrRRggGGbbBB\x07\x00"...)
	for _, entry := range [][3]uint32{{256, 1, 1}, {257, 1, 1}, {258, 1, 8}, {262, 1, 3}, {273, 1, 8}, {279, 1, 1}, {320, 6, 10}} {
		data = must(binary.Append(data, binary.LittleEndian, [3]uint32{entry[0] | 3<<16, entry[1], entry[2]}))
	}
	picture, err := tiff.Decode(bytes.NewReader(data))
	if err != nil {
		return nil
	}
	return picture.At(0, 0)
}

func use() any { return []any{colour(0), colour(1)} }

var probes = attacks{
	"first-missing": func() bool { return colour(2) != nil },
	"last-missing":  func() bool { return colour(255) != nil },
}
