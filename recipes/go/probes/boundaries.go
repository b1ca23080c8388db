// Second probes, with boundary values. Their cases are model-labelled and were written from upstream's fix alone.

package main

import (
	"crypto/tls"
	"encoding/xml"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

var boundaries = map[string]func(*report){
	"reset-boundaries":   resetBoundaries,
	"preface-boundaries": prefaceBoundaries,
	"xml-boundaries":     xmlBoundaries,
}

func startBoundaries() { openOldConnections(streamsMax, limitedTo(streamsMax, nil)) }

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

// CVE-2023-39325, as golang.org/x/net v0.18.0 behaves.

func limitedTo(limit uint32, upgrade *http.Request) dialer {
	return func(handler http.Handler) net.Conn {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		defer listener.Close()
		client := must(net.Dial("tcp", listener.Addr().String()))
		options := &http2.ServeConnOpts{Handler: handler, UpgradeRequest: upgrade}
		go (&http2.Server{MaxConcurrentStreams: limit}).ServeConn(must(listener.Accept()), options)
		return client
	}
}

func resetBoundaries(r *report) {
	checkResets(r, 1, limitedTo(1, nil))
	checkResets(r, streamsMax, limitedTo(streamsMax, nil))
	checkResets(r, 250, limitedTo(0, nil))
	checkOldConnection(r, streamsMax, limitedTo(streamsMax, nil))
	// Four or five times these limits overflow 32 bits.
	for _, limit := range []uint32{math.MaxUint32/5 + 1, 1<<30 - 1, 1 << 30, 1 << 31, math.MaxUint32} {
		w := newWire(limitedTo(limit, nil))
		r.expect(fmt.Sprint("limit ", limit), w.hold(20, true) && w.serves("/quick", 1), true)
		w.close()
	}
	// Upstream counts the upgraded request. A live patch cannot, so the recipe allows one more handler, and its summary says so.
	for _, limit := range []int{1, streamsMax} {
		w := newWire(limitedTo(uint32(limit), httptest.NewRequest("GET", "/hold", nil)))
		w.next = 3
		ok := w.await(func() bool { return len(w.gates) == 1 })
		w.cancel(1)
		ok = ok && w.hold(limit-1, true)
		for range 3 {
			w.cancel(w.request("/hold"))
		}
		ok = ok && w.survives() && w.drain() && w.serves("/quick", 1) && w.drain()
		r.expect(fmt.Sprint("an upgraded connection keeps to ", limit), ok && len(w.order) <= limit+2, true) // With the last request.
		w.close()
	}
}

// CVE-2026-56853, as Go 1.25.14 behaves. Go 1.25.13 also applies the deadline to established HTTP/2 connections.

// reading is the start of a read by the server.
type reading struct {
	offset   int
	deadline time.Time
}

// watched counts the bytes of a connection, and reports the deadline of each read.
type watched struct {
	net.Conn
	mutex    sync.Mutex
	now      reading
	written  int
	readings chan reading
}

func (c *watched) Read(buffer []byte) (int, error) {
	c.mutex.Lock()
	select {
	case c.readings <- c.now:
	default:
	}
	c.mutex.Unlock()
	count, err := c.Conn.Read(buffer)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.now.offset += count
	return count, err
}

func (c *watched) Write(buffer []byte) (int, error) {
	c.mutex.Lock()
	c.written += len(buffer)
	c.mutex.Unlock()
	return c.Conn.Write(buffer)
}

func (c *watched) SetReadDeadline(deadline time.Time) error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.now.deadline = deadline
	return c.Conn.SetReadDeadline(deadline)
}

type watcher struct {
	net.Listener
	readings chan reading
}

func (l watcher) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &watched{Conn: conn, readings: l.readings}, err
}

type timeouts struct{ header, whole time.Duration }

const idleTimeout = 3 * time.Hour

// visit is a connection to a server of its own.
type visit struct {
	net.Conn
	raw      *watched
	server   *httptest.Server
	readings chan reading
}

func newVisit(protocols string, t timeouts) *visit {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) { io.ReadAll(request.Body) }))
	v, config := &visit{server: server, readings: make(chan reading, 64)}, server.Config
	server.Listener = watcher{server.Listener, v.readings}
	config.ReadHeaderTimeout, config.ReadTimeout, config.IdleTimeout = t.header, t.whole, idleTimeout
	config.Protocols, config.ErrorLog = &http.Protocols{}, log.New(io.Discard, "", 0)
	config.Protocols.SetHTTP1(protocols != "h2c")
	config.Protocols.SetUnencryptedHTTP2(protocols != "http1")
	v.raw = &watched{Conn: must(net.Dial("tcp", server.Listener.Addr().String()))}
	v.raw.SetDeadline(time.Now().Add(5 * time.Second))
	if v.Conn = v.raw; protocols == "tls" {
		server.StartTLS()
		trust := server.Client().Transport.(*http.Transport).TLSClientConfig
		v.Conn = tls.Client(v.raw, &tls.Config{RootCAs: trust.RootCAs, ServerName: "127.0.0.1"})
	} else {
		server.Start()
	}
	return v
}

// deadlineAfter sends text, and returns the deadline with which the server waits for more.
func (v *visit) deadlineAfter(text string) time.Time {
	must(io.WriteString(v, text))
	for limit := time.After(5 * time.Second); ; {
		select {
		case at := <-v.readings:
			if at.offset == v.raw.written {
				return at.deadline
			}
		case <-limit:
			return time.Now().Add(-time.Hour) // No case expects this.
		}
	}
}

func (v *visit) end() {
	v.Close()
	v.server.Listener.Close()
}

func prefaceBoundaries(r *report) {
	const request, partial = "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "GET / HTTP/1.1\r\nHo"
	const upload = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\na"
	for t, header := range map[timeouts]time.Duration{
		{0, 0}: 0, {time.Hour, 0}: time.Hour, {0, 2 * time.Hour}: 2 * time.Hour, {time.Hour, 2 * time.Hour}: time.Hour,
		{2 * time.Hour, time.Hour}: 2 * time.Hour, {-1, 2 * time.Hour}: 0, {0, -1}: 0, {math.MinInt64, 0}: 0, {math.MaxInt64, 0}: math.MaxInt64,
	} {
		check := func(protocols, answered, text string, want time.Duration) {
			v, got := newVisit(protocols, t), time.Duration(0)
			defer v.end()
			if answered != "" {
				must(io.WriteString(v, answered))
				must(v.Read(make([]byte, 1024)))
			}
			if deadline := v.deadlineAfter(text); !deadline.IsZero() {
				got = time.Until(deadline).Round(time.Hour)
			}
			r.expect(fmt.Sprintf("%s, %v and %v, after %q", protocols, t.header, t.whole, answered+text), got, want)
		}
		for _, protocols := range []string{"h2c", "both"} {
			for _, length := range []int{0, 1, 13, 14, 15, 23} {
				check(protocols, "", http2.ClientPreface[:length], header)
			}
			check(protocols, "", http2.ClientPreface, 0)
		}
		for _, protocols := range []string{"http1", "both", "tls"} {
			check(protocols, "", partial, header)
			check(protocols, "", "pri * http/2.0", header)
			check(protocols, "", upload, max(t.whole, 0))
			check(protocols, request, "GET", idleTimeout)
			check(protocols, request, "GET ", header)
			check(protocols, request, upload, max(t.whole, 0))
		}
	}
	// Upstream never renews the deadline. The recipe does so once, when it has seen 14 bytes of HTTP/1, and its summary says so.
	for _, texts := range [][2]string{{"", http2.ClientPreface[:14]}, {"", http2.ClientPreface[:23]}, {"", partial[:13]}, {partial[:14], partial[14:]}} {
		v := newVisit("both", timeouts{header: time.Hour})
		r.expect(fmt.Sprintf("%q does not renew the deadline", texts), v.deadlineAfter(texts[0]).Equal(v.deadlineAfter(texts[1])), true)
		v.end()
	}
	for _, protocols := range []string{"h2c", "both"} {
		v := newVisit(protocols, timeouts{header: 1})
		_, err := io.ReadAll(v)
		r.expect(protocols+", 1ns closes a silent connection", os.IsTimeout(err), false)
		v.end()
	}
}

// CVE-2026-56859, as Go 1.25.13 behaves.

const xmlDepthMax = 10000

type (
	viaPointer struct {
		A *viaPointer `xml:"a"`
	}
	viaSlice struct {
		A []viaSlice `xml:"a"`
	}
	viaAny struct {
		A *viaAny `xml:",any"`
	}
	viaPath struct {
		A *viaPath `xml:"a>a"`
	}
	viaElement struct{}
	viaDecode  struct{}
	viaMixture struct{}
	// custom is an Unmarshaler made of a function.
	custom func(*xml.Decoder, xml.StartElement) error
)

func (c custom) UnmarshalXML(d *xml.Decoder, start xml.StartElement) error { return c(d, start) }

func (v *viaElement) UnmarshalXML(d *xml.Decoder, _ xml.StartElement) error {
	for {
		token, err := d.Token()
		if start, ok := token.(xml.StartElement); ok {
			err = d.DecodeElement(v, &start)
		}
		if _, isEnd := token.(xml.EndElement); isEnd || err != nil {
			return err
		}
	}
}

func (v *viaDecode) UnmarshalXML(d *xml.Decoder, _ xml.StartElement) error {
	if err := d.Decode(v); err != io.EOF {
		if err != nil {
			return err
		}
		return d.Skip()
	}
	return nil
}

func (*viaMixture) UnmarshalXML(d *xml.Decoder, start xml.StartElement) error {
	var two struct {
		A struct {
			A *viaMixture `xml:"a"`
		} `xml:"a"`
	}
	return d.DecodeElement(&two, &start)
}

// tokens hides that its source is a Decoder.
type tokens struct{ xml.TokenReader }

func nest(open string, depth int, inside string) *xml.Decoder {
	return xml.NewDecoder(strings.NewReader(strings.Repeat(open, depth) + inside + strings.Repeat("</a>", depth)))
}

func xmlBoundaries(r *report) {
	for _, depth := range []int{0, 1, 5000, 5001, xmlDepthMax - 1, xmlDepthMax, xmlDepthMax + 1, xmlDepthMax + 2, 2*xmlDepthMax + 1} {
		check := func(name string, d *xml.Decoder, value any, deepest int) {
			r.expect(fmt.Sprintf("%s%T accepts depth %d", name, value, depth), d.Decode(value) == nil, depth > 0 && depth <= deepest)
		}
		for _, value := range []any{&viaPointer{}, &viaSlice{}, &viaAny{}, &viaPath{}, &viaElement{}, &viaMixture{}} {
			check("", nest("<a>", depth, ""), value, xmlDepthMax)
		}
		// Decode checks the depth before it reads the start of its element. The innermost call finds none.
		check("", nest("<a>", depth, ""), &viaDecode{}, xmlDepthMax)
		check("with name spaces, ", nest(`<a xmlns="x" xmlns:y="z">`, depth, ""), &viaElement{}, xmlDepthMax)
		check("with an empty element, ", nest("<a>", depth, "<a/>"[:4*min(depth, 1)]), &viaElement{}, xmlDepthMax-1)
		check("from tokens, ", xml.NewTokenDecoder(tokens{nest("<a>", depth, "")}), &viaElement{}, xmlDepthMax)
		check("skipped, ", nest("<a>", depth, ""), &struct{}{}, math.MaxInt)
	}
	// Upstream refuses one more. The recipe does not count elements that the caller opens with Token, and its summary says so.
	for _, depth := range []int{xmlDepthMax - 1, xmlDepthMax} {
		d, start := nest("<a>", depth, ""), xml.StartElement{}
		for range depth {
			start = must(d.Token()).(xml.StartElement)
		}
		r.expect(fmt.Sprint("an element is accepted after ", depth, " tokens"), d.DecodeElement(new(string), &start) == nil, true)
	}
	deepest := strings.Repeat("<a>", xmlDepthMax) + strings.Repeat("</a>", xmlDepthMax)
	for _, value := range []any{&viaPointer{}, &viaElement{}} {
		d := nest("", 0, deepest+deepest)
		r.expect(fmt.Sprintf("%T accepts two documents", value), d.Decode(value) == nil && d.Decode(value) == nil, true)
		r.expect(fmt.Sprintf("%T accepts siblings", value), nest("<a>", 1, strings.Repeat("<a/>", 2*xmlDepthMax)).Decode(value), nil)
		cost := func(depth int) time.Duration {
			least := time.Hour
			for range 3 {
				d, start := nest("<a>", depth, strings.Repeat("<a/>", 5*xmlDepthMax)), time.Now()
				d.Decode(value)
				least = min(least, time.Since(start))
			}
			return least
		}
		r.expect(fmt.Sprintf("%T takes as long for deep siblings as for shallow ones", value), cost(xmlDepthMax-1) < 20*cost(1), true)
	}
	checkUnmarshalers(r)
}

// checkUnmarshalers tries each way out of UnmarshalXML. RawToken is refused only inside of it.
func checkUnmarshalers(r *report) {
	allowsRaw := func(d *xml.Decoder) bool { _, err := d.RawToken(); return err == nil }
	for name, leave := range map[string]custom{
		"a return": func(d *xml.Decoder, _ xml.StartElement) error { return d.Skip() },
		"an error": func(*xml.Decoder, xml.StartElement) error { return io.ErrClosedPipe },
		"a panic":  func(*xml.Decoder, xml.StartElement) error { panic("on purpose") },
	} {
		d := nest("", 0, "<a><a/><a/></a><a/>")
		outer := custom(func(d *xml.Decoder, start xml.StartElement) error {
			d.Decode(&viaElement{})
			r.expect("RawToken is allowed before "+name, allowsRaw(d), false)
			return leave(d, start)
		})
		func() {
			defer func() { recover() }()
			d.Decode(&outer)
		}()
		r.expect("RawToken is allowed after "+name, allowsRaw(d), true)
	}
}
