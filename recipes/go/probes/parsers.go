package main

import (
	"encoding/xml"
	"io"
	"net"
	"net/http"
	"net/url"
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
