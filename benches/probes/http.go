package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
)

func ask(request string) (status int, body string) {
	peer := connect(*httpPort)
	defer peer.Close()
	must(io.WriteString(peer, request))
	response := must(http.ReadResponse(bufio.NewReader(peer), nil))
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

func get(target string) (status int, body string) {
	return ask("GET " + target + " HTTP/1.1\r\nHost: localhost\r\n\r\n")
}

func acceptsHost(malformed string) func(bool) bool {
	return func(isMalformed bool) bool {
		status, _ := get("http://" + choose(isMalformed, "[::1]", malformed) + "/")
		return status != http.StatusBadRequest
	}
}

// The fixed parser ignores a query with more than 10,000 parameters.
func acceptsQuery(isMalformed bool) bool {
	path, _, _ := strings.Cut(*query, "?")
	_, without := get(path)
	_, with := get(*query)
	_, padded := get(*query + strings.Repeat("&a", choose(isMalformed, 9_000, 10_001)))
	return with != without && padded == with
}

func acceptsChunk(isMalformed bool) bool {
	const call = `{"jsonrpc":"2.0","id":1,"method":"health"}`
	_, body := ask(fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n%x%s%s\r\n0\r\n\r\n",
		*rpc, len(call), choose(isMalformed, "\r\n", "\n"), call))
	return strings.Contains(body, `"result"`)
}

// The fixed parser ignores all cookies of a request that has more than 3,000.
func acceptsCookies(isMalformed bool) bool {
	const hello = "CONNECT {}\r\nPING\r\n"
	peer := connect(*natsPort)
	defer peer.Close()
	must(fmt.Fprintf(peer, "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nCookie: user=app; pass=app-secret%s\r\n\r\n",
		strings.Repeat("; a=b", choose(isMalformed, 2_998, 2_999))))
	for lines := bufio.NewScanner(peer); lines.Scan(); {
		if strings.Contains(lines.Text(), "INFO {") {
			must(peer.Write(append([]byte{0x82, 0x80 | byte(len(hello)), 0, 0, 0, 0}, hello...)))
		} else if strings.Contains(lines.Text(), "PONG") {
			return true
		}
	}
	return false
}
