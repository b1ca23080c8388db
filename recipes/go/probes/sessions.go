package main

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"net"
	"slices"
	"strings"
)

const handshakeRecord, dataRecord = 22, 23

// A session of TLS 1.3 whose client writes its own records. It expects AES-128, which Go prefers on current processors.
type session struct {
	server   *tls.Conn
	client   net.Conn
	secret   []byte
	sequence byte
}

// These are older than any patch. A rejection uses one up.
var sessions []*session

func startSessions() {
	certificates := []tls.Certificate{{Certificate: [][]byte{ordinary.Raw}, PrivateKey: key}}
	listener := must(tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: certificates}))
	for range 16 {
		var log strings.Builder
		client := must(net.Dial("tcp", listener.Addr().String()))
		server := must(listener.Accept()).(*tls.Conn)
		go server.Handshake()
		must(0, tls.Client(client, &tls.Config{InsecureSkipVerify: true, KeyLogWriter: &log}).Handshake())
		_, line, _ := strings.Cut(log.String(), "CLIENT_TRAFFIC_SECRET_0")
		sessions = append(sessions, &session{server, client, must(hex.DecodeString(strings.Fields(line)[1])), 0})
	}
}

func (s *session) derive(label string, size int) []byte {
	label = "tls13 " + label
	return must(hkdf.Expand(sha256.New, s.secret, string([]byte{0, byte(size), byte(len(label))})+label+"\x00", size))
}

func (s *session) send(kind byte, content ...byte) {
	sealer, nonce := must(cipher.NewGCM(must(aes.NewCipher(s.derive("key", 16))))), s.derive("iv", 12)
	nonce[11] ^= s.sequence
	s.sequence++
	header := []byte{dataRecord, 3, 3, 0, byte(len(content) + 1 + sealer.Overhead())}
	must(s.client.Write(sealer.Seal(slices.Clone(header), nonce, append(content, kind), header)))
}

func acceptsKeyUpdates(count int) bool {
	s := sessions[0]
	for range count {
		s.send(handshakeRecord, 24, 0, 0, 1, 0)
		s.secret, s.sequence = s.derive("traffic upd", sha256.Size), 0
	}
	s.send(dataRecord, 'a')
	_, err := s.server.Read(make([]byte, 1))
	if err != nil {
		sessions = sessions[1:]
	}
	return err == nil
}
