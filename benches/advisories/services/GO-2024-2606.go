package main

import (
	"crypto/sha256"
	"io"
	"runtime"
	"strings"
	"time"

	pgproto3 "github.com/jackc/pgproto3/v2"
)

var sent = sha256.New()
var frontend, backend = pgproto3.NewFrontend(nil, sent), pgproto3.NewBackend(nil, sent)
var drain = pgproto3.NewFrontend(nil, io.Discard)

func init() { patience = time.Minute }

func use() any {
	sent.Reset()
	check(frontend.Send(&pgproto3.Query{String: "select 1"}))
	check(frontend.Send(&pgproto3.Bind{Parameters: make([][]byte, 65535)}))
	check(backend.Send(&pgproto3.DataRow{Values: [][]byte{[]byte("1")}}))
	return sent.Sum(nil)
}

// The fix limits a message's body to 1 GiB, long before its length overflows, and limits each count to 16 bits.
var probes = attacks{
	"bind-count":  func() bool { return drain.Send(&pgproto3.Bind{Parameters: make([][]byte, 65536)}) == nil },
	"bind-size":   func() bool { return drain.Send(&pgproto3.Bind{Parameters: [][]byte{make([]byte, 1<<30)}}) == nil },
	"parse-count": func() bool { return drain.Send(&pgproto3.Parse{ParameterOIDs: make([]uint32, 65536)}) == nil },
	"query-size": func() bool {
		runtime.GC()
		return drain.Send(&pgproto3.Query{String: strings.Repeat("x", 1<<30)}) == nil
	},
	"row-count": func() bool { return backend.Send(&pgproto3.DataRow{Values: make([][]byte, 65536)}) == nil },
}
