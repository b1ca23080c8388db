// The boundary cases of CVE-2023-39325. They are model-labelled and were written from upstream's fix alone.
// The programs in go/probes and go-http2/probe are built apart, so each has a copy of this file.

package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	frameData, frameHeaders, frameReset, frameSettings, framePing, frameGoAway = 0, 1, 3, 4, 6, 7
	codeCancel, codeCalm, noGoAway                                             = 8, 11, -1
)

// dialer serves a handler on one new HTTP/2 connection, and returns the client's end.
type dialer func(http.Handler) net.Conn

// wire is a client and a record of what the server did. Only `await` changes the record, by running events.
type wire struct {
	conn                         net.Conn
	events                       chan func()
	next                         uint32
	gates                        []chan struct{} // of the handlers that are held, oldest first
	order                        []string        // the queries of all requests that got a handler
	running, peak                int
	answers, resets, pongs, away int
	isClosed                     bool
}

func newWire(dial dialer) *wire {
	w := &wire{events: make(chan func(), 1<<13), next: 1, away: noGoAway}
	w.conn = dial(w)
	go w.read()
	io.WriteString(w.conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	w.send(frameSettings, 0, 0)
	if !w.survives() {
		panic("no HTTP/2 connection")
	}
	w.send(frameSettings, 1, 0)
	return w
}

func (w *wire) ServeHTTP(writer http.ResponseWriter, request *http.Request) {
	gate := make(chan struct{})
	w.events <- func() {
		w.order = append(w.order, request.URL.RawQuery)
		if w.running++; w.running > w.peak {
			w.peak = w.running
		}
	}
	defer func() { w.events <- func() { w.running-- } }()
	switch request.URL.Path {
	case "/hold":
		w.events <- func() { w.gates = append(w.gates, gate) }
		<-gate
	case "/panic":
		panic(http.ErrAbortHandler)
	case "/push":
		writer.(http.Pusher).Push("/quick", nil)
	case "/body":
		if body, _ := io.ReadAll(request.Body); string(body) != "body" {
			panic(http.ErrAbortHandler)
		}
	}
}

func (w *wire) read() {
	for {
		var head [9]byte
		_, err := io.ReadFull(w.conn, head[:])
		body := make([]byte, binary.BigEndian.Uint32(head[:])>>8)
		if _, bodyErr := io.ReadFull(w.conn, body); err != nil || bodyErr != nil {
			w.events <- func() { w.isClosed = true }
			return
		}
		w.events <- func() {
			switch kind := head[3]; {
			case kind <= frameHeaders && head[4]&1 != 0:
				w.answers++
			case kind == frameReset:
				w.resets++
			case kind == framePing:
				w.pongs++
			case kind == frameGoAway:
				w.away = int(binary.BigEndian.Uint32(body[4:]))
			}
		}
	}
}

func (w *wire) await(condition func() bool) bool {
	limit := time.NewTimer(5 * time.Second)
	defer limit.Stop()
	for !condition() {
		select {
		case event := <-w.events:
			event()
		case <-limit.C:
			return false
		}
	}
	return true
}

func (w *wire) send(kind, flags byte, stream uint32, body ...byte) {
	frame := append(binary.BigEndian.AppendUint32(nil, uint32(len(body))<<8|uint32(kind)), flags)
	w.conn.Write(append(binary.BigEndian.AppendUint32(frame, stream), body...))
}

// request opens a stream, and sends a body only to /body.
func (w *wire) request(path string) uint32 {
	stream, block := w.next, append([]byte{0x82, 0x87, 1, 1, 'a', 4, byte(len(path))}, path...)
	if w.next += 2; path == "/body" {
		w.send(frameHeaders, 4, stream, block...)
		w.send(frameData, 1, stream, []byte("body")...)
	} else {
		w.send(frameHeaders, 5, stream, block...)
	}
	return stream
}

func (w *wire) cancel(stream uint32) { w.send(frameReset, 0, stream, 0, 0, 0, codeCancel) }

// survives returns when the server has dealt with all frames so far.
func (w *wire) survives() bool {
	pongs := w.pongs
	w.send(framePing, 0, 0, make([]byte, 8)...)
	w.await(func() bool { return w.pongs > pongs || w.away != noGoAway || w.isClosed })
	return w.pongs > pongs && w.away == noGoAway
}

// hold opens streams whose handlers stay. It waits until they run.
func (w *wire) hold(count int, isCancelled bool) bool {
	first, held := w.next, len(w.gates)
	for i := 0; i < count; i++ {
		w.request("/hold")
	}
	ok := w.await(func() bool { return len(w.gates) == held+count })
	for stream := first; isCancelled && stream < w.next; stream += 2 {
		w.cancel(stream)
	}
	return ok
}

func (w *wire) flood(count int) {
	for i := 0; i < count; i++ {
		w.cancel(w.request("/quick"))
	}
}

func (w *wire) release(count int) {
	for ; count > 0 && len(w.gates) > 0; count-- {
		close(w.gates[0])
		w.gates = w.gates[1:]
	}
}

// drain releases all handlers, and waits until they have returned.
func (w *wire) drain() bool {
	return w.await(func() bool { w.release(len(w.gates)); return w.running == 0 })
}

func (w *wire) serves(path string, answers int) bool {
	want, resets := w.answers+answers, w.resets
	w.request(path)
	w.await(func() bool { return w.answers >= want || w.resets > resets || w.away != noGoAway })
	return w.answers == want
}

func (w *wire) close() {
	w.conn.Close()
	w.drain()
}

// waits reports whether a request waits for a full set of handlers, and is answered when one of them returns.
func (w *wire) waits(path string) bool {
	started, answers := len(w.order), w.answers
	w.request(path)
	w.survives() // A second round trip lets a handler that started too early show itself.
	if !w.survives() || len(w.order) > started || w.resets > 0 {
		return false
	}
	w.release(1)
	return w.await(func() bool { return w.answers > answers })
}

func checkResets(r *report, limit int, dial dialer) {
	check := func(name string, want any, run func(*wire) any) {
		w := newWire(dial)
		defer w.close()
		r.expect(fmt.Sprintf("limit %d, %s", limit, name), run(w), want)
	}
	for _, open := range []int{limit - 1, limit} {
		check(fmt.Sprint(open, " open streams are answered"), true, func(w *wire) any {
			return w.hold(open, false) && w.drain() && w.await(func() bool { return w.answers == open })
		})
	}
	check("one stream too many is refused", true, func(w *wire) any {
		return w.hold(limit, false) && !w.serves("/quick", 1) && w.resets == 1 && w.survives()
	})
	check("the last handler starts at once", true, func(w *wire) any { return w.hold(limit-1, true) && w.serves("/quick", 1) })
	for _, path := range []string{"/quick", "/body"} {
		check(path+" waits for a handler", true, func(w *wire) any { return w.hold(limit, true) && w.waits(path) })
	}
	for _, queued := range []int{1, 4 * limit, 4*limit + 1, 4*limit + 2} {
		type outcome struct{ Away, Handlers int }
		want := outcome{noGoAway, limit}
		if queued > 4*limit+1 {
			want.Away = codeCalm
		}
		check(fmt.Sprint(queued, " cancelled requests in the queue"), want, func(w *wire) any {
			w.hold(limit, true)
			w.flood(queued)
			if isAlive := w.survives(); w.drain() && isAlive && w.survives() {
				w.drain()
			}
			return outcome{w.away, len(w.order)}
		})
	}
	check("the last place in the queue is served", true, func(w *wire) any {
		w.hold(limit, true)
		w.flood(4 * limit)
		return w.waits("/quick")
	})
	check("the queue empties", true, func(w *wire) any {
		for round := 0; round < 3; round++ {
			w.hold(limit, true)
			if w.flood(4 * limit); !w.waits("/quick") || !w.drain() {
				return false
			}
		}
		return true
	})
	check("the queue keeps its order", true, func(w *wire) any {
		w.hold(limit, true)
		for i := 0; i < limit; i++ {
			w.request(fmt.Sprint("/hold?", i))
		}
		ok := w.survives()
		for i := 0; ok && i < limit; i++ {
			w.release(1)
			ok = w.await(func() bool { return len(w.order) > limit+i }) && w.order[limit+i] == fmt.Sprint(i)
		}
		return ok && w.peak == limit
	})
	check("a closed connection starts no handler", limit, func(w *wire) any {
		w.hold(limit, true)
		w.request("/quick")
		w.survives()
		w.send(frameData, 0, 0) // A connection error.
		w.await(func() bool { return w.isClosed })
		return len(w.order)
	})
	check("another connection is not held up", true, func(w *wire) any {
		other := newWire(dial)
		defer other.close()
		return w.hold(limit, true) && w.survives() && other.serves("/quick", 1)
	})
	check("a panic frees its handler", true, func(w *wire) any {
		for i := 1; i <= limit+1; i++ {
			if w.request("/panic"); !w.await(func() bool { return w.resets == i }) {
				return false
			}
		}
		return w.hold(limit, false)
	})
	check("requests in a row are served", true, func(w *wire) any {
		ok := w.hold(limit-1, false)
		for i := 0; ok && i < 300; i++ {
			ok = w.serves("/quick", 1)
		}
		return ok
	})
	// The first fixed releases count a pushed handler's end but not its start. Later ones count both.
	check("a push leaves the limit as it was", true, func(w *wire) any {
		return w.serves("/push", 2) && w.drain() && w.hold(limit, true) && w.waits("/quick")
	})
}

// Connections with handlers from before any patch. Each run of the probe uses one up.
var oldConnections []*wire

func openOldConnections(limit int, dial dialer) {
	for i := 0; i < 4; i++ {
		w := newWire(dial)
		w.hold(limit/2, true)
		oldConnections = append(oldConnections, w)
	}
}

func checkOldConnection(r *report, limit int, dial dialer) {
	if len(oldConnections) == 0 {
		openOldConnections(limit, dial)
	}
	w := oldConnections[0]
	oldConnections = oldConnections[1:]
	defer w.close()
	r.expect("an old connection serves beside its old handlers", w.serves("/quick", 1), true)
	r.expect("an old connection has the limit after its old handlers", w.drain() && w.hold(limit, true) && w.waits("/quick"), true)
}
