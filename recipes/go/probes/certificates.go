package main

import (
	"crypto/dsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"runtime"
	"time"
)

const names = 120

// These are made at startup, so they are older than any patch.
var (
	key  = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	root = issue(nil, x509.Certificate{
		Subject: pkix.Name{CommonName: "root"}, IsCA: true, BasicConstraintsValid: true,
		ExcludedDNSDomains: numbered("secret"), PermittedEmailAddresses: []string{"a.example"}, PermittedURIDomains: []string{"a.example"},
		PermittedIPRanges: []*net.IPNet{{IP: net.IP{127, 0, 0, 0}, Mask: net.CIDRMask(8, 32)}},
	})
	ordinary = issue(root, x509.Certificate{
		DNSNames: []string{"a.example"}, EmailAddresses: []string{"b@a.example"},
		URIs: []*url.URL{{Scheme: "https", Host: "a.example"}}, IPAddresses: []net.IP{{127, 0, 0, 1}},
	})
	excluded = issue(root, x509.Certificate{DNSNames: numbered("secret")[:1]})
	wildcard = issue(root, x509.Certificate{DNSNames: []string{"*.a.example"}})
	crowded  = issue(root, x509.Certificate{DNSNames: numbered("public")})
)

func numbered(word string) (all []string) {
	for number := range names {
		all = append(all, fmt.Sprintf("%s%d.a.example", word, number))
	}
	return all
}

func issue(parent *x509.Certificate, wanted x509.Certificate) *x509.Certificate {
	wanted.SerialNumber, wanted.NotAfter = big.NewInt(1), time.Now().Add(time.Hour)
	if parent == nil {
		parent = &wanted
	}
	return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, &wanted, parent, key.Public(), key))))
}

func verifiesUnder(root, leaf *x509.Certificate) bool {
	roots := x509.NewCertPool()
	roots.AddCert(root)
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots})
	return err == nil
}

func verifies(leaf *x509.Certificate) bool { return verifiesUnder(root, leaf) }

func allocations() uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	verifies(crowded)
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

func survivesDSA() (survives bool) {
	defer func() { survives = recover() == nil }()
	other := *root
	other.PublicKey = &dsa.PublicKey{}
	return verifiesUnder(&other, issue(root, x509.Certificate{Subject: root.Subject}))
}
