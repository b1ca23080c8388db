package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"slices"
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

// Calls gRPC's health check. Go's own client would refuse a path without its slash.
func acceptsMethod(isMalformed bool) bool {
	const data, headers, reset, settings, endOfStream, endOfHeaders = 0, 1, 3, 4, 1, 4
	frame := func(kind, flags, stream byte, payload ...byte) []byte {
		return append([]byte{0, 0, byte(len(payload)), kind, flags, 0, 0, 0, stream}, payload...)
	}
	var fields []byte
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":authority", "localhost"},
		{":path", choose(isMalformed, "/", "") + "grpc.health.v1.Health/Check"}, {"content-type", "application/grpc"},
	} {
		fields = fmt.Appendf(fields, "\x00%c%s%c%s", len(field[0]), field[0], len(field[1]), field[1])
	}
	peer := connect(*httpPort)
	defer peer.Close()
	must(peer.Write(slices.Concat([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frame(settings, 0, 0),
		frame(headers, endOfHeaders, 1, fields...), frame(data, endOfStream, 1, 0, 0, 0, 0, 0))))
	for head := make([]byte, 9); ; {
		must(io.ReadFull(peer, head))
		payload := make([]byte, int(head[0])<<16|int(head[1])<<8|int(head[2]))
		must(io.ReadFull(peer, payload))
		if kind := head[3]; kind == data || kind == reset || kind == headers && head[4]&endOfStream != 0 {
			return kind == data && len(payload) > 0 && payload[0] == 0
		}
	}
}
