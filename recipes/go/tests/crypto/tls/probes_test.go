// Model-labelled probes for backports of crypto/tls.

package tls_test

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	host                        = "hidden.test"
	hang                        = 4 * time.Second
	handshakeRecord, dataRecord = 22, 23
	headerLength                = 5
	finishedMessage             = 20
	keyUpdate                   = "\x18\x00\x00\x01\x00"
	requestingKeyUpdate         = "\x18\x00\x00\x01\x01"
	client, server              = 0, 1
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func prefixed(data []byte) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(data))), data...)
}

func today() time.Time { return time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC) }

// issue returns a certificate that is valid for span before and after today. A nil parent makes a root.
func issue(name string, span time.Duration, parent *tls.Certificate) *tls.Certificate {
	key := ed25519.NewKeyFromSeed(must(io.ReadAll(io.LimitReader(rand.Reader, ed25519.SeedSize))))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: today().Add(-span), NotAfter: today().Add(span),
		BasicConstraintsValid: true, IsCA: name != host,
	}
	if parent == nil {
		parent = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der := must(x509.CreateCertificate(rand.Reader, template, parent.Leaf, key.Public(), parent.PrivateKey))
	return &tls.Certificate{Certificate: append([][]byte{der}, parent.Certificate...), PrivateKey: key, Leaf: must(x509.ParseCertificate(der))}
}

func pool(roots ...*tls.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, root := range roots {
		pool.AddCert(root.Leaf)
	}
	return pool
}

// A pair holds the configurations of a client and a server.
type pair [2]*tls.Config

func trusting(version uint16, root, leaf *tls.Certificate) (p pair) {
	for side := range p {
		p[side] = &tls.Config{
			MinVersion: version, MaxVersion: version, Time: today, ServerName: host,
			Certificates: []tls.Certificate{*leaf}, RootCAs: pool(root), ClientCAs: pool(root),
		}
	}
	return p
}

func newPair(version uint16) pair {
	root := issue("root.test", time.Hour, nil)
	return trusting(version, root, issue(host, time.Hour, root))
}

func eachSide(t *testing.T, name string, test func(t *testing.T, victim int)) {
	t.Run(name+"/client", func(t *testing.T) { test(t, client) })
	t.Run(name+"/server", func(t *testing.T) { test(t, server) })
}

// A wire passes each record that is written to it through edit.
type wire struct {
	*net.TCPConn
	edit func(record []byte) []byte
}

func (w *wire) Write(data []byte) (int, error) {
	if w.edit == nil {
		return w.TCPConn.Write(data)
	}
	for rest := data; len(rest) > 0; {
		length := headerLength + int(binary.BigEndian.Uint16(rest[3:]))
		if _, err := w.TCPConn.Write(w.edit(slices.Clone(rest[:length]))); err != nil {
			return 0, err
		}
		rest = rest[length:]
	}
	return len(data), nil
}

type link struct {
	wires [2]*wire
	conns [2]*tls.Conn
}

func (p pair) connect(t *testing.T) (l link) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	for side, conn := range []net.Conn{must(net.Dial("tcp", listener.Addr().String())), must(listener.Accept())} {
		conn.SetDeadline(time.Now().Add(2 * hang))
		t.Cleanup(func() { conn.Close() })
		l.wires[side] = &wire{TCPConn: conn.(*net.TCPConn)}
	}
	l.conns = [2]*tls.Conn{tls.Client(l.wires[client], p[client]), tls.Server(l.wires[server], p[server])}
	return l
}

func (l link) handshake() (errs [2]error) {
	done := make(chan bool)
	for side, conn := range l.conns {
		go func() {
			if errs[side] = conn.Handshake(); errs[side] != nil {
				l.wires[side].CloseWrite()
			}
			done <- true
		}()
	}
	<-done
	<-done
	return errs
}

// talk shakes hands and sends a byte each way, which also delivers the session ticket.
func (l link) talk() error {
	if errs := l.handshake(); errs != [2]error{} {
		return errors.Join(errs[:]...)
	}
	for side, conn := range l.conns {
		if _, err := conn.Write([]byte{'a'}); err != nil {
			return err
		}
		if _, err := l.conns[1-side].Read(make([]byte, 1)); err != nil {
			return err
		}
	}
	return nil
}

func (l link) mustTalk(t *testing.T) tls.ConnectionState {
	t.Helper()
	if err := l.talk(); err != nil {
		t.Fatalf("valid connection: %v", err)
	}
	return l.conns[client].ConnectionState()
}

// keys protects records with TLS_AES_128_GCM_SHA256, which Go prefers on processors with AES instructions.
type keys struct {
	secret   []byte
	sequence byte
}

func loggedKeys(log *bytes.Buffer, side int, label string) *keys {
	_, line, _ := strings.Cut(log.String(), []string{"CLIENT_", "SERVER_"}[side]+label)
	return &keys{secret: must(hex.DecodeString(strings.Fields(line)[1]))}
}

func (k *keys) derive(label string, size byte) []byte {
	label = "tls13 " + label
	mac := hmac.New(sha256.New, k.secret)
	mac.Write(slices.Concat([]byte{0, size, byte(len(label))}, []byte(label), []byte{0, 1}))
	return mac.Sum(nil)[:size]
}

func (k *keys) next() (cipher.AEAD, []byte) {
	nonce := k.derive("iv", 12)
	nonce[11] ^= k.sequence
	k.sequence++
	return must(cipher.NewGCM(must(aes.NewCipher(k.derive("key", 16))))), nonce
}

func (k *keys) seal(kind byte, content string) []byte {
	aead, nonce := k.next()
	header := binary.BigEndian.AppendUint16([]byte{dataRecord, 3, 3}, uint16(len(content)+1+aead.Overhead()))
	return aead.Seal(slices.Clone(header), nonce, append([]byte(content), kind), header)
}

func (k *keys) open(record []byte) string {
	aead, nonce := k.next()
	content := must(aead.Open(nil, nonce, record[headerLength:], record[:headerLength]))
	return string(content[:len(content)-1])
}

// A script collects the records that a peer sends to the victim after a TLS 1.3 handshake.
type script struct {
	link
	*keys
	victim  int
	records []byte
}

func newScript(t *testing.T, victim int) *script {
	var log bytes.Buffer
	p := newPair(tls.VersionTLS13)
	p[server].SessionTicketsDisabled = true
	p[1-victim].KeyLogWriter = &log
	l := p.connect(t)
	if errs := l.handshake(); errs != [2]error{} {
		t.Fatalf("valid handshake: %v", errs)
	}
	if suite := l.conns[client].ConnectionState().CipherSuite; suite != tls.TLS_AES_128_GCM_SHA256 {
		t.Fatalf("the probe cannot write records for %s", tls.CipherSuiteName(suite))
	}
	return &script{link: l, keys: loggedKeys(&log, 1-victim, "TRAFFIC_SECRET_0"), victim: victim}
}

func (s *script) add(kind byte, content string) *script {
	s.records = append(s.records, s.seal(kind, content)...)
	return s
}

// update adds one record of KeyUpdate messages and moves to the key that follows them.
func (s *script) update(messages ...string) *script {
	s.add(handshakeRecord, strings.Join(messages, ""))
	for range messages {
		s.keys = &keys{secret: s.derive("traffic upd", sha256.Size)}
	}
	return s
}

// accepted sends the records and then a byte of data, and reports whether the victim reads that byte.
func (s *script) accepted(t *testing.T) bool {
	t.Helper()
	must(s.wires[1-s.victim].Write(s.add(dataRecord, "a").records))
	s.records = nil
	done := make(chan bool, 1)
	go func() {
		n, _ := s.conns[s.victim].Read(make([]byte, 1))
		done <- n == 1
	}()
	select {
	case ok := <-done:
		return ok
	case <-time.After(hang):
		t.Fatal("Read hangs")
		return false
	}
}

// The error of a failed ALPN negotiation escapes the client's protocol names.
func TestCVE_2025_58189(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		p := newPair(version)
		p[server].NextProtos = []string{"h2"}
		p[client].NextProtos = []string{"first\nline", "second\r\x1b[2J\x00"}
		if err := p.connect(t).handshake()[server]; err == nil || strings.ContainsAny(err.Error(), "\n\r\x1b\x00") {
			t.Errorf("%s: got %q, want an error without control characters", tls.VersionName(version), err)
		}
		p[client].NextProtos = append(p[client].NextProtos, "h2")
		if got := p.connect(t).mustTalk(t).NegotiatedProtocol; got != "h2" {
			t.Errorf("%s: negotiated %q, want h2", tls.VersionName(version), got)
		}
	}
}

// A record with several KeyUpdate messages ends the connection with an alert and does not deadlock it.
func TestCVE_2026_32283(t *testing.T) {
	for _, first := range []string{keyUpdate, requestingKeyUpdate} {
		eachSide(t, fmt.Sprint("request_update=", first[4]), func(t *testing.T, victim int) {
			if !newScript(t, victim).update(first).update(first).accepted(t) {
				t.Error("rejected key updates in separate records")
			}
			s := newScript(t, victim)
			if s.update(first, first).accepted(t) {
				t.Fatal("accepted two key updates in one record")
			}
			s.wires[victim].CloseWrite()
			var alert *net.OpError
			if _, err := s.conns[1-victim].Read(make([]byte, 1)); !errors.As(err, &alert) || alert.Op != "remote error" {
				t.Errorf("the peer got %v, want an alert", err)
			}
		})
	}
}

// After the handshake, a peer may send at most 16 handshake messages without application data between them.
func TestCVE_2026_56862(t *testing.T) {
	const limit = 16
	check := func(t *testing.T, victim int, send func(*script)) {
		s := newScript(t, victim)
		for round, count := range []int{1, limit, limit, limit + 1} {
			for range count {
				send(s)
			}
			if got := s.accepted(t); got != (count <= limit) {
				t.Fatalf("round %d with %d messages: accepted = %v", round, count, got)
			}
		}
	}
	for _, message := range []string{keyUpdate, requestingKeyUpdate} {
		eachSide(t, fmt.Sprint("request_update=", message[4]), func(t *testing.T, victim int) {
			check(t, victim, func(s *script) { s.update(message) })
		})
	}
	t.Run("tickets", func(t *testing.T) {
		const ticket = "\x04\x00\x00\x0e" + "\x00\x00\x00\x3c" + "\x00\x00\x00\x00" + "\x00" + "\x00\x01t" + "\x00\x00"
		check(t, client, func(s *script) { s.add(handshakeRecord, ticket) })
	})
	eachSide(t, "empty data", func(t *testing.T, victim int) {
		s := newScript(t, victim)
		for range limit + 1 {
			s.update(keyUpdate).add(dataRecord, "")
		}
		if s.accepted(t) {
			t.Error("empty records of data reset the limit")
		}
	})
}

// A session resumes only while its verified chain is valid and ends in a root that is still trusted.
func TestCVE_2025_68121(t *testing.T) {
	const short, long = time.Hour, 24 * time.Hour
	other := issue("root.test", long, nil)
	for _, c := range []struct {
		name               string
		root, intermediate time.Duration
		shift              time.Duration
		roots              string
		resumes            bool
	}{
		{"unchanged", long, long, 0, "", true},
		{"root added", long, long, 0, "added", true},
		{"root replaced", long, long, 0, "replaced", false},
		{"last second", short, short, short, "", true},
		{"root expired", short, long, short + time.Second, "", false},
		{"intermediate expired", long, short, short + time.Second, "", false},
		{"intermediate not yet valid", long, short, -short - time.Second, "", false},
	} {
		root := issue("root.test", c.root, nil)
		leaf := issue(host, long, issue("intermediate.test", c.intermediate, root))
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			eachSide(t, c.name+"/"+tls.VersionName(version), func(t *testing.T, victim int) {
				p := trusting(version, root, leaf)
				p[client].ClientSessionCache = tls.NewLRUClientSessionCache(1)
				p[server].ClientAuth = tls.RequireAndVerifyClientCert
				p[server].SetSessionTicketKeys([][32]byte{{1}})
				p.connect(t).mustTalk(t)

				changed := p[victim].Clone()
				changed.Time = func() time.Time { return today().Add(c.shift) }
				switch c.roots {
				case "added":
					changed.RootCAs, changed.ClientCAs = pool(other, root), pool(other, root)
				case "replaced":
					changed.RootCAs, changed.ClientCAs = pool(other), pool(other)
				}
				p[victim] = changed
				if c.resumes {
					if !p.connect(t).mustTalk(t).DidResume {
						t.Error("a valid session did not resume")
					}
				} else if p.connect(t).handshake()[victim] == nil {
					t.Error("accepted a peer whose chain is no longer valid")
				}
			})
		}
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run("unverified/"+tls.VersionName(version), func(t *testing.T) {
			p := trusting(version, other, issue(host, long, nil))
			p[client].ClientSessionCache, p[client].InsecureSkipVerify = tls.NewLRUClientSessionCache(1), true
			p[server].ClientAuth, p[server].ClientCAs = tls.RequireAnyClientCert, nil
			p.connect(t).mustTalk(t)
			if !p.connect(t).mustTalk(t).DidResume {
				t.Error("a session that needs no verification did not resume")
			}
		})
	}
}

// quicHandshake appends extra to the hello that the victim gets. It returns the levels of the victim's read secrets.
func quicHandshake(p pair, victim int, extra string) (levels []tls.QUICEncryptionLevel, err error) {
	conns := [2]*tls.QUICConn{tls.QUICClient(&tls.QUICConfig{TLSConfig: p[client]}), tls.QUICServer(&tls.QUICConfig{TLSConfig: p[server]})}
	for _, conn := range conns {
		defer conn.Close()
		conn.SetTransportParameters(nil)
		if err := conn.Start(context.Background()); err != nil {
			return nil, err
		}
	}
	for side, idle := client, 0; idle < 2; {
		event := conns[side].NextEvent()
		if event.Kind == tls.QUICNoEvent {
			side, idle = 1-side, idle+1
			continue
		}
		idle = 0
		switch {
		case event.Kind == tls.QUICSetReadSecret && side == victim:
			levels = append(levels, event.Level)
		case event.Kind == tls.QUICWriteData && err == nil:
			data := slices.Clone(event.Data)
			if side != victim {
				data, extra = append(data, extra...), ""
			}
			err = conns[1-side].HandleData(event.Level, data)
		case event.Kind == tls.QUICHandshakeDone && side == server && err == nil:
			err = conns[server].SendSessionTicket(tls.QUICSessionTicketOptions{EarlyData: true})
		}
	}
	return levels, err
}

// Handshake bytes that follow a message in its record are rejected when that message changes the keys.
func TestCVE_2025_61730(t *testing.T) {
	const extra = "\x18"
	hello := func(t *testing.T, victim int, p pair) {
		p.connect(t).mustTalk(t)
		l := p.connect(t)
		peer := l.wires[1-victim]
		// Nothing follows the hello, so a victim that goes on meets the end of the stream.
		peer.edit = func(record []byte) []byte {
			peer.TCPConn.Write(slices.Concat(record[:3], prefixed(append(record[headerLength:], extra...))))
			peer.CloseWrite()
			return nil
		}
		if err := l.handshake()[victim]; err == nil || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the handshake went on after the hello: %v", err)
		}
	}
	eachSide(t, "hello", func(t *testing.T, victim int) { hello(t, victim, newPair(tls.VersionTLS13)) })
	t.Run("hello before retry", func(t *testing.T) {
		p := newPair(tls.VersionTLS13)
		p[client].CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP384}
		p[server].CurvePreferences = []tls.CurveID{tls.CurveP384}
		hello(t, server, p)
	})
	eachSide(t, "finished", func(t *testing.T, victim int) {
		for _, tail := range []string{"", extra} {
			var log bytes.Buffer
			var in, out *keys
			p := newPair(tls.VersionTLS13)
			p[server].SessionTicketsDisabled = true
			p[1-victim].KeyLogWriter = &log
			l := p.connect(t)
			peer := l.wires[1-victim]
			peer.edit = func(record []byte) []byte {
				if record[0] != dataRecord {
					return record
				}
				if in == nil {
					in = loggedKeys(&log, 1-victim, "HANDSHAKE_TRAFFIC_SECRET")
					out = &keys{secret: in.secret}
				}
				message := in.open(record)
				if message[0] == finishedMessage {
					message += tail
					peer.edit = nil
				}
				return out.seal(handshakeRecord, message)
			}
			if err := l.handshake()[victim]; (err == nil) != (tail == "") {
				t.Errorf("%q after Finished: error = %v", tail, err)
			}
		}
	})
	eachSide(t, "key update", func(t *testing.T, victim int) {
		if !newScript(t, victim).update(keyUpdate).update(keyUpdate).accepted(t) {
			t.Error("rejected key updates in separate records")
		}
		if newScript(t, victim).update(keyUpdate + keyUpdate[:1]).update(keyUpdate[1:]).accepted(t) {
			t.Error("accepted a message that spans two keys")
		}
	})
	eachSide(t, "QUIC", func(t *testing.T, victim int) {
		p := newPair(tls.VersionTLS13)
		p[client].ClientSessionCache = tls.NewLRUClientSessionCache(1)
		p[client].NextProtos, p[server].NextProtos = []string{"probe"}, []string{"probe"}
		for _, want := range []tls.QUICEncryptionLevel{tls.QUICEncryptionLevelApplication, tls.QUICEncryptionLevelEarly} {
			if levels, err := quicHandshake(p, server, ""); err != nil || !slices.Contains(levels, want) {
				t.Fatalf("valid handshake: read secrets %v, error %v, want %v", levels, err, want)
			}
		}
		if levels, err := quicHandshake(p, victim, extra); err == nil || len(levels) > 0 {
			t.Errorf("bytes after the hello: read secrets %v, error %v", levels, err)
		}
	})
}

// helloExtensions runs a connection and returns the extensions of its first ClientHello.
func helloExtensions(t *testing.T, p pair) (map[uint16][]byte, tls.ConnectionState, error) {
	var rest []byte
	l := p.connect(t)
	l.wires[client].edit = func(record []byte) []byte {
		if rest == nil {
			rest = record
		}
		return record
	}
	err := l.talk()
	if rest == nil {
		t.Fatalf("no ClientHello: %v", err)
	}
	vector := func(width int) (data []byte) {
		length := int(new(big.Int).SetBytes(rest[:width]).Int64())
		data, rest = rest[width:width+length], rest[width+length:]
		return data
	}
	rest = rest[headerLength+4+2+32:]
	vector(1) // session ID
	vector(2) // cipher suites
	vector(1) // compression methods
	extensions := map[uint16][]byte{}
	for rest = vector(2); len(rest) > 0; {
		kind := binary.BigEndian.Uint16(rest)
		rest = rest[2:]
		extensions[kind] = vector(2)
	}
	return extensions, l.conns[client].ConnectionState(), err
}

// With Encrypted Client Hello, only the inner hello names the pre-shared key.
func TestCVE_2026_42505(t *testing.T) {
	const preSharedKey, encryptedHello, publicName = 41, 0xfe0d, "public.test"
	p := newPair(tls.VersionTLS13)
	list := reflect.ValueOf(p[client]).Elem().FieldByName("EncryptedClientHelloConfigList")
	if !list.IsValid() {
		t.Skip("this line has no Encrypted Client Hello")
	}
	cache := tls.NewLRUClientSessionCache(1)
	p[client].ClientSessionCache = cache
	p.connect(t).mustTalk(t)
	if plain, state, err := helloExtensions(t, p); err != nil || !state.DidResume || plain[preSharedKey] == nil {
		t.Fatalf("without ECH: resumed = %v, error = %v", state.DidResume, err)
	}

	// X25519 with HKDF-SHA256 and AES-128-GCM.
	key := must(ecdh.X25519().GenerateKey(rand.Reader))
	config := append([]byte{0xfe, 0x0d}, prefixed(slices.Concat(
		[]byte{1, 0, 0x20}, prefixed(key.PublicKey().Bytes()), prefixed([]byte{0, 1, 0, 1}),
		[]byte{32, byte(len(publicName))}, []byte(publicName), prefixed(nil)))...)
	list.SetBytes(prefixed(config))
	// Servers support ECH from Go 1.24 on.
	serverKeys := reflect.ValueOf(p[server]).Elem().FieldByName("EncryptedClientHelloKeys")
	if serverKeys.IsValid() {
		serverKeys.Set(reflect.MakeSlice(serverKeys.Type(), 1, 1))
		serverKeys.Index(0).FieldByName("Config").SetBytes(config)
		serverKeys.Index(0).FieldByName("PrivateKey").SetBytes(key.Bytes())
	}

	resuming, state, err := helloExtensions(t, p)
	if resuming[preSharedKey] != nil {
		t.Error("the outer hello names the pre-shared key")
	}
	if serverKeys.IsValid() && (err != nil || !state.DidResume) {
		t.Errorf("with ECH: resumed = %v, error = %v", state.DidResume, err)
	}
	cache.Put(host, nil)
	fresh, _, err := helloExtensions(t, p)
	if serverKeys.IsValid() && err != nil {
		t.Errorf("with ECH and no session: %v", err)
	}
	if len(resuming[encryptedHello]) <= len(fresh[encryptedHello]) {
		t.Error("the inner hello does not grow by the pre-shared key")
	}
}
