package main

import (
	"crypto/rand"
	"strings"

	"golang.org/x/crypto/ed25519"
	"golang.org/x/crypto/ssh"
)

var signer = must(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, 32))))
var message = []byte("log me in")
var signature = must(signer.Sign(rand.Reader, message))

func use() any {
	key := must(ssh.ParsePublicKey(signer.PublicKey().Marshal()))
	return []any{ssh.FingerprintSHA256(key), key.Verify(message, signature), key.Verify(nil, signature)}
}

func parse(size int) (ssh.PublicKey, error) {
	return ssh.ParsePublicKey(ssh.Marshal(struct{ Type, Key string }{ssh.KeyAlgoED25519, strings.Repeat("k", size)}))
}

func verifies(key ssh.PublicKey, err error) bool {
	return err == nil && key.Verify(message, signature) == nil
}

var probes = attacks{
	"converted": func() bool { return verifies(ssh.NewPublicKey(make(ed25519.PublicKey, 31))) },
	"long":      func() bool { return verifies(parse(33)) },
	"short":     func() bool { return verifies(parse(31)) },
}
