package main

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

const handshakeRecord, headerLength = 22, 5

var keyUpdate = []byte{24, 0, 0, 1, 0}

func staysOpen(peer net.Conn) bool {
	defer peer.Close()
	_, err := io.Copy(io.Discard, peer)
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// The malformed record goes on after the ClientHello, with bytes that belong under the next key.
func acceptsHello(isMalformed bool) bool {
	near, far := net.Pipe()
	go tls.Client(near, &tls.Config{InsecureSkipVerify: true}).Handshake()
	record := make([]byte, 1<<14)
	record = append(record[:must(far.Read(record))], choose(isMalformed, nil, []byte{20, 0})...)
	binary.BigEndian.PutUint16(record[3:], uint16(len(record)-headerLength))
	peer := connect(*tlsPort)
	must(peer.Write(record))
	return staysOpen(peer)
}

// Sends each record of handshake messages under the next key. It expects AES-128, which Go prefers on current processors.
func acceptsRecords(records ...[]byte) bool {
	var log strings.Builder
	peer := connect(*tlsPort)
	must(0, tls.Client(peer, &tls.Config{InsecureSkipVerify: true, KeyLogWriter: &log}).Handshake())
	_, line, _ := strings.Cut(log.String(), "CLIENT_TRAFFIC_SECRET_0")
	secret := must(hex.DecodeString(strings.Fields(line)[1]))
	derive := func(label string, size int) []byte {
		label = "tls13 " + label
		return must(hkdf.Expand(sha256.New, secret, string([]byte{0, byte(size), byte(len(label))})+label+"\x00", size))
	}
	for _, content := range records {
		sealer := must(cipher.NewGCM(must(aes.NewCipher(derive("key", 16)))))
		header := []byte{23, 3, 3, 0, byte(len(content) + 1 + sealer.Overhead())}
		if _, err := peer.Write(sealer.Seal(slices.Clone(header), derive("iv", 12), slices.Concat(content, []byte{handshakeRecord}), header)); err != nil {
			return false
		}
		secret = derive("traffic upd", sha256.Size)
	}
	return staysOpen(peer)
}

func acceptsKeyRecord(isMalformed bool) bool {
	return acceptsRecords(slices.Repeat(keyUpdate, choose(isMalformed, 1, 2)))
}

func acceptsKeyUpdates(isMalformed bool) bool {
	return acceptsRecords(slices.Repeat([][]byte{keyUpdate}, choose(isMalformed, 2, 40))...)
}

func shakesHands(protocol string) bool {
	peer := tls.Client(connect(*tlsPort), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol}})
	defer peer.Close()
	return peer.Handshake() == nil
}

// The fixed listener of etcd waits ten seconds for a handshake.
func awaitsHandshake(isMalformed bool) bool {
	if !isMalformed {
		return shakesHands("h2")
	}
	peer := connect(*tlsPort)
	must(0, peer.SetDeadline(time.Now().Add(10*time.Second+patience)))
	return staysOpen(peer)
}

// The fixed error quotes the names of the protocols that a client asks for.
func logsProtocol(isMalformed bool) bool {
	name := choose(isMalformed, "h2", rand.Text())
	if shakesHands(name) {
		return !isMalformed
	}
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(patience / 100) {
		if log := string(must(os.ReadFile(*logFile))); isMalformed && strings.Contains(log, name) {
			return strings.Contains(log, "["+name+"]")
		}
	}
	panic("the daemon has not logged the failed handshake")
}
