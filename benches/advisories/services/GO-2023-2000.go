package main

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"math/big"

	"github.com/libp2p/go-libp2p/core/crypto"
)

// ones returns a number of that many set bits.
func ones(bits uint) *big.Int {
	return new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), bits), big.NewInt(1))
}

func public(bits uint) (crypto.PubKey, error) {
	return crypto.UnmarshalRsaPublicKey(must(x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: ones(bits), E: 65537})))
}

func use() any {
	return []any{must(must(public(2048)).Raw()), succeeds(public(8192)), succeeds(public(1024))}
}

var probes = attacks{
	"private": func() bool {
		// Two Mersenne primes save the search for a key.
		p, q, one := ones(4253), ones(4423), big.NewInt(1)
		totient := new(big.Int).Mul(new(big.Int).Sub(p, one), new(big.Int).Sub(q, one))
		key := &rsa.PrivateKey{PublicKey: rsa.PublicKey{N: new(big.Int).Mul(p, q), E: 65537}, Primes: []*big.Int{p, q}}
		key.D = new(big.Int).ModInverse(big.NewInt(65537), totient)
		return succeeds(crypto.UnmarshalRsaPrivateKey(x509.MarshalPKCS1PrivateKey(key)))
	},
	"public": func() bool { return succeeds(public(8193)) },
	"search": func() bool { _, _, err := crypto.GenerateRSAKeyPair(8200, rand.Reader); return err == nil },
}
