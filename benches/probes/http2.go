package main

import (
	"fmt"
	"io"
	"net"
	"slices"
)

const (
	preface                        = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	data, headers, reset, settings = 0, 1, 3, 4
	endOfStream, endOfHeaders      = 1, 4
)

func frame(kind, flags, stream byte, payload ...byte) []byte {
	return append([]byte{0, 0, byte(len(payload)), kind, flags, 0, 0, 0, stream}, payload...)
}

func begin(peer net.Conn, frames ...[]byte) {
	must(peer.Write(slices.Concat([]byte(preface), frame(settings, 0, 0), slices.Concat(frames...))))
}

func readFrame(peer net.Conn) (kind, flags byte, payload []byte, err error) {
	head := make([]byte, 9)
	if _, err = io.ReadFull(peer, head); err == nil {
		payload = make([]byte, int(head[0])<<16|int(head[1])<<8|int(head[2]))
		_, err = io.ReadFull(peer, payload)
	}
	return head[3], head[4], payload, err
}

// Calls gRPC's health check. Go's own client would refuse a path without its slash.
func acceptsMethod(isMalformed bool) bool {
	var fields []byte
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":authority", "localhost"},
		{":path", choose(isMalformed, "/", "") + "grpc.health.v1.Health/Check"}, {"content-type", "application/grpc"},
	} {
		fields = fmt.Appendf(fields, "\x00%c%s%c%s", len(field[0]), field[0], len(field[1]), field[1])
	}
	peer := connect(*httpPort)
	defer peer.Close()
	begin(peer, frame(headers, endOfHeaders, 1, fields...), frame(data, endOfStream, 1, 0, 0, 0, 0, 0))
	for {
		kind, flags, payload, err := readFrame(peer)
		must(0, err)
		if kind == data || kind == reset || kind == headers && flags&endOfStream != 0 {
			return kind == data && len(payload) > 0 && payload[0] == 0
		}
	}
}

// The daemon's timeout for headers must be shorter than the probe's patience.
func awaitsPreface(isMalformed bool) bool {
	peer := connect(*httpPort)
	if isMalformed {
		must(io.WriteString(peer, preface[:8]))
		return staysOpen(peer)
	}
	defer peer.Close()
	begin(peer)
	kind, _, _, err := readFrame(peer)
	return err == nil && kind == settings
}
