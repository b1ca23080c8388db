// Uses the parts of x/net that have had fixes. Each request gets what they make of some odd inputs.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/http/httpproxy"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/h2c"
	"golang.org/x/net/http2/hpack"
)

const address = "127.0.0.1:18800"

// The file of an advisory may add a probe.
var further = func(io.Writer) {}

func try(out io.Writer, work func()) {
	defer func() { fmt.Fprintln(out, recover()) }()
	work()
}

func pages(out io.Writer) {
	for _, page := range []string{
		"<svg><style>&lt;/style>&lt;b></style></svg>",
		"<math><p a=/>x</p></math><svg><a b=/>y",
		`<!DOCTYPE html PUBLIC "x" "y"><input TYPE=Hidden>`,
		// Only a copy in lower case, which is what takes the time, makes this "hidden".
		"<table><input type=h\u0130dden>",
		strings.Repeat("<div>", 600),
	} {
		tree, err := html.Parse(strings.NewReader(page))
		var text strings.Builder
		if err == nil {
			err = html.Render(&text, tree)
		}
		fmt.Fprintf(out, "%.200s %v\n", text.String(), err)
	}
}

func frames(out io.Writer) {
	var block, wire bytes.Buffer
	_ = hpack.NewEncoder(&block).WriteField(hpack.HeaderField{Name: "name", Value: strings.Repeat("v", 50)})
	framer := http2.NewFramer(&wire, &wire)
	framer.ReadMetaHeaders, framer.MaxHeaderListSize = hpack.NewDecoder(4096, nil), 100
	_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes()})
	for i := 0; i < 5; i++ {
		_ = framer.WriteContinuation(1, i == 4, block.Bytes())
	}
	_, err := framer.ReadFrame()
	fmt.Fprintln(out, err)
	wire.Reset()
	_ = framer.WriteRawFrame(0x0b, 0, 0, nil)
	_, err = http2.NewFramer(nil, &wire).ReadFrame()
	fmt.Fprintln(out, err)
}

// The old decoder unpacks a name again for each piece of its value. This name is invalid, so it shows when that happens.
func unfinishedField(out io.Writer) {
	_, err := hpack.NewDecoder(4096, func(hpack.HeaderField) {}).Write([]byte{0, 0x81, 0xff, 5, 'v'})
	fmt.Fprintln(out, err)
}

// Prints whether the client acknowledges a frame size of zero.
func invalidSetting(out io.Writer) {
	client, server := net.Pipe()
	defer server.Close()
	go new(http2.Transport).NewClientConn(client)
	_, _ = io.ReadFull(server, make([]byte, len(http2.ClientPreface)))
	go http2.NewFramer(server, nil).WriteSettings(http2.Setting{ID: http2.SettingMaxFrameSize})
	for framer := http2.NewFramer(nil, server); ; {
		frame, err := framer.ReadFrame()
		if settings, ok := frame.(*http2.SettingsFrame); err != nil || ok && settings.IsAck() {
			fmt.Fprintln(out, err == nil)
			return
		}
	}
}

// request goes through a new connection of HTTP/2.
func request() string {
	transport := &http2.Transport{AllowHTTP: true}
	transport.DialTLSContext = func(_ context.Context, network, address string, _ *tls.Config) (net.Conn, error) {
		return net.Dial(network, address)
	}
	defer transport.CloseIdleConnections()
	answer, err := (&http.Client{Transport: transport}).Get("http://" + address)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return string(body)
}

func serve(out http.ResponseWriter, in *http.Request) {
	if in.ProtoMajor == 2 {
		fmt.Fprint(out, in.Proto)
		return
	}
	try(out, func() { pages(out) })
	try(out, func() { frames(out) })
	unfinishedField(out)
	invalidSetting(out)
	further(out)
	choose := (&httpproxy.Config{HTTPProxy: "proxy.example", NoProxy: "*.example.org"}).ProxyFunc()
	proxy, err := choose(&url.URL{Scheme: "http", Host: "[2001:db8::1%.example.org]:80"})
	fmt.Fprintln(out, proxy, err, request())
}

func main() {
	panic(http.ListenAndServe(address, h2c.NewHandler(http.HandlerFunc(serve), &http2.Server{})))
}
