package main

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/jackc/pgx/v5/pgproto3"
)

var wire bytes.Buffer
var backend = pgproto3.NewBackend(&wire, io.Discard)

// call receives a call of function 7 with the rest of its body.
func call(rest string) (pgproto3.FrontendMessage, error) {
	wire.Write(binary.BigEndian.AppendUint32([]byte("F"), uint32(8+len(rest))))
	wire.WriteString("\x00\x00\x00\x07" + rest)
	return backend.Receive()
}

func use() any { return must(call("\x00\x01\x00\x01" + "\x00\x01\x00\x00\x00\x02hi" + "\x00\x01")) }

var probes = attacks{
	"long-argument":    func() bool { return succeeds(call("\x00\x00\x00\x01\x00\x00\x00\x09hi")) },
	"negative-length":  func() bool { return succeeds(call("\x00\x00\x00\x01\xff\xff\xff\xfe\x00\x00")) },
	"no-codes":         func() bool { return succeeds(call("\x00\x09\x00\x00")) },
	"no-counts":        func() bool { return succeeds(call("")) },
	"no-length":        func() bool { return succeeds(call("\x00\x00\x00\x01\x00")) },
	"no-result-format": func() bool { return succeeds(call("\x00\x00\x00\x00")) },
}
