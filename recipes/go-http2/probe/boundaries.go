// A second probe, with boundary values. Its cases are model-labelled and were written from upstream's fix alone.

package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
)

var boundaries = map[string]func(*report){"reset-boundaries": func(r *report) {
	checkResets(r, streamsMax, overTLS)
	checkOldConnection(r, streamsMax, overTLS)
}}

func startBoundaries() { openOldConnections(streamsMax, overTLS) }

func overTLS(handler http.Handler) net.Conn {
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2, server.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Listener.Close()
	roots := server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	return must(tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{RootCAs: roots, NextProtos: []string{"h2"}}))
}

// report counts cases, and lists those that differ from the fixed release.
type report struct {
	cases       int
	differences []string
}

func (r *report) expect(name string, got, want any) {
	if r.cases++; got != want {
		r.differences = append(r.differences, fmt.Sprintf("%s: got %+v, want %+v\n", name, got, want))
	}
}

// writeReport sends an exit code and its reasons. A panic means that the probe could not run.
func writeReport(peer io.Writer, probe func(*report)) {
	defer func() {
		if cause := recover(); cause != nil {
			fmt.Fprintf(peer, "2\n%v\n", cause)
		}
	}()
	r, code := &report{}, 0
	if probe(r); len(r.differences) > 0 {
		code = 1
	}
	fmt.Fprintf(peer, "%d\n%s%d of %d cases differ\n", code, strings.Join(r.differences, ""), len(r.differences), r.cases)
}

func readReport(peer io.Reader) (code int) {
	must(fmt.Fscanln(peer, &code))
	must(io.Copy(os.Stdout, peer))
	return code
}
