package main

import (
	"encoding/asn1"
	"encoding/xml"
	"io"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"time"
)

// Whether net/http can convert this host name for a request.
func converts(name string) bool {
	return (&http.Request{Host: "ü." + name, URL: new(url.URL)}).Write(io.Discard) == nil
}

type nested struct{}

func (*nested) UnmarshalXML(decoder *xml.Decoder, start xml.StartElement) error {
	var content struct {
		Inner *nested `xml:"a"`
	}
	return decoder.DecodeElement(&content, &start)
}

func decodes(depth int) bool {
	return xml.Unmarshal([]byte(strings.Repeat("<a>", depth)+strings.Repeat("</a>", depth)), new(nested)) == nil
}

func sequence(content []byte) []byte {
	return must(asn1.Marshal(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: content}))
}

type sequences []sequences

func parsesSequences(depth int) bool {
	var encoded []byte
	for range depth {
		encoded = sequence(encoded)
	}
	_, err := asn1.Unmarshal(encoded, new(sequences))
	return err == nil
}

// The memory that the parser takes for many elements, of which the first is incomplete.
func bytesForBadSequence() uint64 {
	var before, after runtime.MemStats
	encoded := sequence([]byte(strings.Repeat("\x30\x00", 400_000)))
	runtime.ReadMemStats(&before)
	asn1.Unmarshal(encoded, new([]struct{ A, B asn1.RawValue }))
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// The address of a server that is older than any patch, and accepts unencrypted HTTP/2.
var impatient string

func startImpatient() {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	server := http.Server{ReadHeaderTimeout: 100 * time.Millisecond, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	impatient = listener.Addr().String()
	go server.Serve(listener)
}

func dropsSilentClient() bool {
	peer := must(net.Dial("tcp", impatient))
	defer peer.Close()
	must(0, peer.SetReadDeadline(time.Now().Add(2*time.Second)))
	_, err := io.ReadAll(peer)
	return err == nil
}
