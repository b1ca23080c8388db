// With `serve`, a service with the HTTP/2 server of net/http. With another word, its client: that exits with 1 if the service is vulnerable.
package main

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"time"
)

// net/http has a fixed limit of streams.
const address, streamsMax = "127.0.0.1:8080", 250

// Frame types, flags and an error code of RFC 9113.
const headers, reset, settings, ping, endStream, endHeaders, cancel = 1, 3, 4, 6, 1, 4, 8

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A connection that is older than any patch. Its handlers outlive their streams until they are released.
type connection struct {
	net.Conn
	release chan bool
	stream  uint32
}

func connect() *connection {
	c := &connection{release: make(chan bool), stream: 1}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-c.release }))
	server.EnableHTTP2 = true
	server.StartTLS()
	roots := server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	c.Conn = must(tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{RootCAs: roots, NextProtos: []string{"h2"}}))
	must(io.WriteString(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"))
	c.send(settings, 0, 0)
	return c
}

func (c *connection) send(kind, flags byte, stream uint32, body ...byte) {
	head := binary.BigEndian.AppendUint32([]byte{0, 0, byte(len(body)), kind, flags}, stream)
	must(c.Write(append(head, body...)))
}

func (c *connection) receive() (kind byte) {
	var head [9]byte
	must(io.ReadFull(c, head[:]))
	must(io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(head[:])>>8)))
	return head[3]
}

// Opens and resets streams, and returns how many handlers have run at once.
func (c *connection) handlers(streams int) int {
	for end := c.stream + 2*uint32(streams); c.stream < end; c.stream += 2 {
		// GET, https and / in the static table of RFC 7541.
		c.send(headers, endStream|endHeaders, c.stream, 0x82, 0x87, 0x84)
		c.send(reset, 0, c.stream, 0, 0, 0, cancel)
	}
	c.send(ping, 0, 0, make([]byte, 8)...)
	for kind := c.receive(); kind != ping; kind = c.receive() {
		if kind == reset {
			streams--
		}
	}
	for count := 0; count < streams; count++ {
		select {
		case c.release <- true:
		case <-time.After(2 * time.Second): // The other requests were cancelled before they got a handler.
			return count
		}
	}
	return streams
}

func (c *connection) passes(word string) bool {
	if word == "rapid-reset" {
		return c.handlers(3*streamsMax) <= streamsMax
	}
	return c.handlers(1) == 1
}

func main() {
	word, passed := os.Args[1], false
	if word != "serve" {
		peer := must(net.Dial("tcp", address))
		fmt.Fprintln(peer, word)
		if boundaries[word] != nil {
			os.Exit(readReport(peer))
		}
		if must(fmt.Fscan(peer, &passed)); !passed {
			os.Exit(1)
		}
		return
	}
	startBoundaries()
	for c, listener := connect(), must(net.Listen("tcp", address)); ; {
		peer := must(listener.Accept())
		fmt.Fscan(peer, &word)
		if probe := boundaries[word]; probe != nil {
			writeReport(peer, probe)
		} else {
			fmt.Fprintln(peer, c.passes(word))
		}
		peer.Close()
	}
}
