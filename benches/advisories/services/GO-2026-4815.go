package main

import (
	"bytes"
	"image"

	"golang.org/x/image/tiff"
)

func use() any {
	var file bytes.Buffer
	check(tiff.Encode(&file, &image.Gray{Pix: []byte{1, 2, 3, 4}, Stride: 2, Rect: image.Rect(0, 0, 2, 2)}, nil))
	return must(tiff.Decode(&file))
}

// The header places the directory at 256 MiB. A buffer has no ReadAt, so the decoder keeps its own copy.
func header() *bytes.Buffer { return bytes.NewBufferString("II*\x00\x00\x00\x00\x10") }

var probes = attacks{
	"config": func() bool { return allocates(100, func() { tiff.DecodeConfig(header()) }) },
	"decode": func() bool { return allocates(100, func() { tiff.Decode(header()) }) },
}
