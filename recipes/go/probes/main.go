// With `serve`, a service that uses vulnerable packages. With another word, its client: that exits with 1 if the service is vulnerable.
package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const address, streamsMax = "127.0.0.1:8080", 4

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func decodingTime(lines int) time.Duration {
	text, best := append(bytes.Repeat([]byte("-----BEGIN A-----\n"), lines), "-----END B-----\n"...), time.Hour
	for range 5 {
		begun := time.Now()
		pem.Decode(text)
		best = min(best, time.Since(begun))
	}
	return best
}

// A connection that is older than any patch. Its handlers outlive their streams until they are released.
type connection struct {
	frames  *http2.Framer
	release chan bool
	stream  uint32
}

func connect() *connection {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	peer := must(net.Dial("tcp", listener.Addr().String()))
	c := &connection{http2.NewFramer(peer, peer), make(chan bool), 1}
	handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-c.release })
	go (&http2.Server{MaxConcurrentStreams: streamsMax}).ServeConn(must(listener.Accept()), &http2.ServeConnOpts{Handler: handler})
	must(peer.Write([]byte(http2.ClientPreface)))
	must(0, c.frames.WriteSettings())
	return c
}

// Opens and resets streams, and returns how many handlers have run at once.
func (c *connection) handlers(streams int) int {
	var block bytes.Buffer
	for name, value := range map[string]string{":method": "GET", ":scheme": "http", ":path": "/"} {
		must(0, hpack.NewEncoder(&block).WriteField(hpack.HeaderField{Name: name, Value: value}))
	}
	for range streams {
		must(0, c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: c.stream, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true}))
		must(0, c.frames.WriteRSTStream(c.stream, http2.ErrCodeCancel))
		c.stream += 2
	}
	must(0, c.frames.WritePing(false, [8]byte{}))
	for kind := http2.FrameData; kind != http2.FramePing; {
		if kind = must(c.frames.ReadFrame()).Header().Type; kind == http2.FrameRSTStream {
			streams--
		}
	}
	for count := range streams {
		select {
		case c.release <- true:
		case <-time.After(2 * time.Second): // The other requests were cancelled before they got a handler.
			return count
		}
	}
	return streams
}

//go:noinline
func passes(word string, c *connection) bool {
	switch word {
	case "pem":
		return decodingTime(4000) < 100*decodingTime(125)
	case "constraints":
		return allocations() < names*names*2
	case "dsa":
		return survivesDSA()
	case "wildcard":
		return !verifies(wildcard)
	case "host-error":
		return len(crowded.VerifyHostname("other.example").Error()) < 200
	case "punycode":
		return !converts("xn--example-.test")
	case "key-updates":
		return !acceptsKeyUpdates(40)
	case "der-memory":
		return bytesForBadSequence() < 30<<20
	case "der-depth":
		return !parsesSequences(10_100)
	case "preface":
		return dropsSilentClient()
	case "xml-depth":
		return !decodes(10_100)
	case "rapid-reset":
		return c.handlers(3*streamsMax) <= streamsMax
	}
	block, _ := pem.Decode(pem.EncodeToMemory(&pem.Block{Type: "A", Bytes: []byte("b")}))
	return string(block.Bytes) == "b" && c.handlers(1) == 1 && verifies(ordinary) && !verifies(excluded) &&
		converts("xn--bcher-kva.test") && decodes(100) && parsesSequences(100) && acceptsKeyUpdates(2)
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
	startImpatient()
	startSessions()
	startBoundaries()
	for c, listener := connect(), must(net.Listen("tcp", address)); ; {
		peer := must(listener.Accept())
		fmt.Fscan(peer, &word)
		if probe := boundaries[word]; probe != nil {
			writeReport(peer, probe)
		} else {
			fmt.Fprintln(peer, passes(word, c))
		}
		peer.Close()
	}
}
