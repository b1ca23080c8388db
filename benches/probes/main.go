// Checks on loopback whether a daemon rejects the malformed input that a fix of Go or gRPC rejects.
//
// Without a vulnerability, it lists those that it knows. The exit code is 0 if the daemon rejects the input, and 1 if it
// doesn't. It is 2 if the daemon doesn't serve the valid form of that input, so that the probe shows nothing.
package main

import (
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"
)

// A connection that is silent for this long counts as kept open.
const patience = 5 * time.Second

var (
	httpPort = flag.String("http", "", "the port of plain HTTP")
	tlsPort  = flag.String("tls", "", "the port of HTTP over TLS")
	query    = flag.String("query", "", "a path whose constant answer depends on its query")
	natsPort = flag.String("nats", "", "the port of NATS over WebSocket, which reads a login from cookies")
	logFile  = flag.String("log", "", "the file in which the daemon logs failed handshakes")
	rpc      = flag.String("post", "", "a path that reads JSON-RPC")
)

// Each probe reports whether the daemon accepts the valid or the malformed form of its input.
var probes = map[string]func(isMalformed bool) bool{
	"CVE-2025-22871": acceptsChunk,
	"CVE-2025-47912": acceptsHost("[example.org]"),
	"CVE-2025-58186": acceptsCookies,
	"CVE-2025-58189": logsProtocol,
	"CVE-2025-61726": acceptsQuery,
	"CVE-2025-61730": acceptsHello,
	"CVE-2026-25679": acceptsHost("a[::1]"),
	"CVE-2026-32283": acceptsKeyRecord,
	"CVE-2026-33186": acceptsMethod,
	"CVE-2026-56853": awaitsPreface,
	"CVE-2026-56862": acceptsKeyUpdates,
	"CVE-2026-73500": awaitsHandshake,
}

// A panic exits with 2.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func choose[T any](isMalformed bool, valid, malformed T) T {
	if isMalformed {
		return malformed
	}
	return valid
}

func connect(port string) net.Conn {
	peer := must(net.Dial("tcp", "127.0.0.1:"+port))
	must(0, peer.SetDeadline(time.Now().Add(patience)))
	return peer
}

func main() {
	flag.Parse()
	switch accepts := probes[flag.Arg(0)]; {
	case flag.NArg() == 0:
		for _, id := range slices.Sorted(maps.Keys(probes)) {
			fmt.Println(id)
		}
	case accepts == nil || !accepts(false):
		os.Exit(2)
	case accepts(true):
		os.Exit(1)
	}
}
