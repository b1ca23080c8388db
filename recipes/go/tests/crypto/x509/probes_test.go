// Model-labelled probes for backports of crypto/x509.

package x509_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"reflect"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Names and constraints are split into labels once each, and not at all to check their syntax.
func TestCVE_2025_58187(t *testing.T) {
	const count = 200
	domains := func(word string, count, labels int) (all []string) {
		for i := 0; i < count; i++ {
			all = append(all, fmt.Sprintf("%s%s%d.example", strings.Repeat("a.", labels), word, i))
		}
		return all
	}
	for _, kind := range []string{"DNS", "email", "URI"} {
		constrained := func(permitted, excluded []string) *issued {
			ca := authority("root")
			switch kind {
			case "DNS":
				ca.PermittedDNSDomains, ca.ExcludedDNSDomains = permitted, excluded
			case "email":
				ca.PermittedEmailAddresses, ca.ExcludedEmailAddresses = permitted, excluded
			case "URI":
				ca.PermittedURIDomains, ca.ExcludedURIDomains = permitted, excluded
			}
			return issue(nil, 1, ca)
		}
		named := func(root *issued, names []string) *issued {
			var leaf x509.Certificate
			for _, name := range names {
				switch kind {
				case "DNS":
					leaf.DNSNames = append(leaf.DNSNames, name)
				case "email":
					leaf.EmailAddresses = append(leaf.EmailAddresses, "user@"+name)
				case "URI":
					leaf.URIs = append(leaf.URIs, &url.URL{Scheme: "https", Host: name})
				}
			}
			return issue(root, 2, leaf)
		}

		// The 117 labels of one name or constraint take 1872 bytes.
		names, others := domains("good", count, 115), domains("bad", count, 115)
		for list, root := range map[string]*issued{
			"excluded":  constrained(nil, others),
			"permitted": constrained(append(others[:count:count], names...), nil),
		} {
			leaf := named(root, names)
			var err error
			used := allocated(func() { _, err = verify(leaf, root) })
			if err != nil {
				t.Errorf("%s, %s: valid chain: %.200v", kind, list, err)
			}
			if each := used / (count * count); each > 900 {
				t.Fatalf("%s, %s: %d bytes allocated for each pair of name and constraint", kind, list, each)
			}
		}

		root := constrained([]string{"good.example", "bad.example"}, []string{"bad.example"})
		for name, want := range map[string]bool{"good.example": true, "bad.example": false, "other.example": false} {
			if _, err := verify(named(root, []string{"good.example", name}), root); (err == nil) != want {
				t.Errorf("%s %s: error %v, want accepted = %v", kind, name, err, want)
			}
		}

		// A list of labels takes eight times the size of this name.
		long := domains("long", 1, 50000)
		for part, cert := range map[string]*issued{"constraint": constrained(nil, long), "name": named(root, long)} {
			if used := allocated(func() { x509.ParseCertificate(cert.Raw) }); used > 6*len(cert.Raw) {
				t.Errorf("%s %s: %d bytes allocated to parse %d", kind, part, used, len(cert.Raw))
			}
		}
	}

	// The first version of the fix refused to parse these names.
	root := issue(nil, 1, authority("root"))
	unusual := []string{"dot.example.", strings.Repeat("a", 64) + ".example"}
	if _, err := verify(issue(root, 2, x509.Certificate{DNSNames: unusual}), root); err != nil {
		t.Errorf("unusual names without constraints: %v", err)
	}
}

// An excluded name also excludes a wildcard that covers it.
func TestCVE_2025_61727(t *testing.T) {
	for _, c := range []struct {
		permitted, excluded, name string
		want                      bool
	}{
		{"", "secret.corp.example", "*.corp.example", false},
		{"", "secret.CORP.example", "*.corp.EXAMPLE", false},
		{"", "secret.a.corp.example", "*.a.corp.example", false},
		{"corp.example", "secret.corp.example", "*.corp.example", false},
		{"", "secret.corp.example", "*.secret.corp.example", false},
		{"", "secret.corp.example", "secret.corp.example", false},
		{"", "secret.corp.example", "www.corp.example", true},
		{"", "secret.corp.example", "*.other.example", true},
		{"", "secret.a.corp.example", "*.corp.example", true},
		{"www.corp.example", "", "*.corp.example", false},
		{"corp.example", "", "*.other.example", false},
		{"corp.example", "", "*.corp.example", true},
	} {
		ca := authority("constrained")
		ca.PermittedDNSDomains, ca.ExcludedDNSDomains = strings.Fields(c.permitted), strings.Fields(c.excluded)
		root := issue(nil, 1, authority("root"))
		middle := issue(root, 2, ca)
		leaf := issue(middle, 3, x509.Certificate{DNSNames: []string{c.name}})
		if _, err := verify(leaf, root, middle); (err == nil) != c.want {
			t.Errorf("%+v in an intermediate: error %v", c, err)
		}
		if _, err := verify(leaf, middle); (err == nil) != c.want {
			t.Errorf("%+v in a root: error %v", c, err)
		}
	}
}

// The text of a HostnameError lists at most 99 names or addresses.
func TestCVE_2025_61729(t *testing.T) {
	for _, count := range []int{1, 99, 100, 2000} {
		var template x509.Certificate
		var addresses []string
		for i := 0; i < count; i++ {
			ip := net.IP{10, 0, byte(i >> 8), byte(i)}
			template.DNSNames = append(template.DNSNames, fmt.Sprintf("host%d.example", i))
			template.IPAddresses = append(template.IPAddresses, ip)
			addresses = append(addresses, ip.String())
		}
		cert := issue(nil, 1, template)
		for host, names := range map[string][]string{"other.example": template.DNSNames, "192.0.2.1": addresses} {
			if err := cert.VerifyHostname(names[count-1]); err != nil {
				t.Errorf("%s was refused", names[count-1])
			}
			var mismatch x509.HostnameError
			if !errors.As(cert.VerifyHostname(host), &mismatch) {
				t.Fatalf("no HostnameError for %s", host)
			}
			text := mismatch.Error()
			if !strings.Contains(text, host) {
				t.Errorf("%d names: the text lacks %s", count, host)
			}
			if count < 100 && !strings.Contains(text, strings.Join(names, ", ")) {
				t.Errorf("%d names, %s: the text does not list them", count, host)
			}
			if count >= 100 && len(text) > 300 {
				t.Errorf("%d names, %s: the text has %d bytes", count, host, len(text))
			}
		}
	}
}

// VerifyHostname does not split the host again for each name of the certificate.
func TestCVE_2026_27145(t *testing.T) {
	const count = 1000
	var template x509.Certificate
	for i := 0; i < count; i++ {
		template.DNSNames = append(template.DNSNames, fmt.Sprintf("host%d.example", i))
	}
	template.DNSNames = append(template.DNSNames, "*.Wild.example")
	cert := issue(nil, 1, template)

	// The labels of this host take 32 kB.
	long := strings.Repeat("a.", 2000) + "example"
	var err error
	if each := allocated(func() { err = cert.VerifyHostname(long) }) / count; each > 2000 {
		t.Errorf("%d bytes allocated for each name", each)
	}
	if err == nil {
		t.Error("the long host was accepted")
	}
	for host, want := range map[string]bool{
		"host0.example": true, "HOST999.Example": true, "host5.example.": true, "a.wild.example": true, "A.WILD.example.": true,
		"host1000.example": false, "wild.example": false, "a.b.wild.example": false, "host5.example..": false, ".": false, "": false,
	} {
		if got := cert.VerifyHostname(host) == nil; got != want {
			t.Errorf("%q: accepted = %v, want %v", host, got, want)
		}
	}

	legacy := issue(nil, 1, x509.Certificate{Subject: pkix.Name{CommonName: "*.old.example"}})
	for host, want := range map[string]bool{"A.old.example.": true, "a.new.example": false} {
		text := x509.HostnameError{Certificate: legacy.Certificate, Host: host}.Error()
		if strings.Contains(text, "Common Name") != want {
			t.Errorf("%q against a common name: %s", host, text)
		}
	}
}

// Candidates that chain building passes over count towards its limit of 100.
func TestCVE_2026_32280(t *testing.T) {
	root := issue(nil, 1, authority("root"))
	middle := issue(root, 2, authority("middle"))
	leaf := issue(middle, 3, x509.Certificate{Subject: middle.Subject})
	unknown := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 3, 4}}
	for _, kind := range []string{"already in the chain", "unknown kind of key"} {
		// The real intermediate and the root are two more candidates.
		for count, want := range map[int]bool{0: true, 98: true, 99: false, 300: false} {
			var pool []*issued
			for i := 0; i < count; i++ {
				template := authority("middle")
				template.SerialNumber = big.NewInt(int64(i + 2))
				decoy := issue(root, 3, template)
				if kind == "unknown kind of key" {
					decoy = withKey(decoy, unknown, []byte{1})
				}
				pool = append(pool, decoy)
			}
			if _, err := verify(leaf, root, append(pool, middle)...); (err == nil) != want {
				t.Errorf("%d candidates, %s: error %v, want accepted = %v", count, kind, err, want)
			}
		}
	}
}

// The policy graph is not pruned again for each inhibited policy mapping.
func TestCVE_2026_32281(t *testing.T) {
	if _, ok := reflect.TypeOf(x509.Certificate{}).FieldByName("PolicyMappings"); !ok {
		t.Skip("policies are validated from Go 1.24 on")
	}
	policy := func(n int) asn1.ObjectIdentifier { return asn1.ObjectIdentifier{1, 2, 3, n} }
	extension := func(n int, value any) pkix.Extension {
		return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, n}, Value: must(asn1.Marshal(value))}
	}
	policies := func(first, count int) pkix.Extension {
		var all [][]asn1.ObjectIdentifier
		for i := 0; i < count; i++ {
			all = append(all, []asn1.ObjectIdentifier{policy(first + i)})
		}
		return extension(32, all)
	}
	const count = 2000
	root := issue(nil, 1, authority("root"))
	upper := func(inhibitAfter int) *issued {
		ca := authority("upper")
		ca.ExtraExtensions = []pkix.Extension{policies(0, count), extension(36, struct {
			RequireExplicitPolicy int `asn1:"tag:0"`
			InhibitPolicyMapping  int `asn1:"tag:1"`
		}{0, inhibitAfter})}
		return issue(root, 2, ca)
	}
	inhibiting, allowing := upper(0), upper(5)
	mappings := make([][]asn1.ObjectIdentifier, 50000)
	for i := range mappings {
		mappings[i] = []asn1.ObjectIdentifier{policy(0), policy(count)}
	}
	ca := authority("lower")
	ca.ExtraExtensions = []pkix.Extension{policies(0, count), extension(33, mappings)}
	lower := issue(inhibiting, 3, ca)
	leaf := func(n int) *issued {
		return issue(lower, 4, x509.Certificate{ExtraExtensions: []pkix.Extension{policies(n, 1)}})
	}

	unmapped := leaf(1)
	cost := func(upper *issued) float64 {
		return cpuTime(func() {
			if _, err := verify(unmapped, root, upper, lower); err != nil {
				t.Fatalf("valid chain: %v", err)
			}
		})
	}
	ratio := cost(inhibiting) / cost(allowing)
	t.Logf("inhibited mappings take %.1f times the CPU time of allowed ones", ratio)
	if ratio > 6 {
		t.Fatal("inhibited mappings are too expensive")
	}
	if _, err := verify(leaf(0), root, inhibiting, lower); err == nil {
		t.Error("a policy with an inhibited mapping stayed valid")
	}
}

// A candidate issuer with a DSA key does not make Verify panic.
func TestCVE_2025_58188(t *testing.T) {
	defer func() {
		if p := recover(); p != nil {
			t.Errorf("panic: %v", p)
		}
	}()
	root := issue(nil, 1, authority("root"))
	leaf := issue(root, 2, x509.Certificate{Subject: root.Subject})
	dsa := withKey(root, pkix.AlgorithmIdentifier{
		Algorithm:  asn1.ObjectIdentifier{1, 2, 840, 10040, 4, 1},
		Parameters: asn1.RawValue{FullBytes: must(asn1.Marshal([]int{23, 11, 4}))},
	}, must(asn1.Marshal(18)))
	if dsa.PublicKeyAlgorithm != x509.DSA {
		t.Fatal("the key is not a DSA key")
	}

	// Equal subjects with different keys are no loop, but the root twice is one.
	if chains, err := verify(leaf, root, root); len(chains) != 1 {
		t.Errorf("without DSA: %d chains, error %v", len(chains), err)
	}
	if chains, err := verify(leaf, root, dsa); len(chains) != 1 {
		t.Errorf("with a DSA intermediate: %d chains, error %v", len(chains), err)
	}
	if _, err := verify(leaf, dsa); err == nil {
		t.Error("the DSA root was accepted")
	}
}

type issued struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

// All authorities have one key identifier, so that candidates are tried in the order of their pool.
func authority(name string) x509.Certificate {
	return x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, SubjectKeyId: []byte{1}}
}

// issue certifies the key that seed selects. Without a parent, the certificate is self-signed.
func issue(parent *issued, seed byte, template x509.Certificate) *issued {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
	if template.SerialNumber == nil {
		template.SerialNumber = big.NewInt(1)
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	if parent == nil {
		parent = &issued{&template, key}
	}
	der := must(x509.CreateCertificate(rand.Reader, &template, parent.Certificate, key.Public(), parent.key))
	return &issued{must(x509.ParseCertificate(der)), key}
}

// withKey replaces the public key of a certificate, which leaves its signature invalid.
func withKey(cert *issued, algorithm pkix.AlgorithmIdentifier, key []byte) *issued {
	var parts struct {
		Fields               []asn1.RawValue
		Algorithm, Signature asn1.RawValue
	}
	must(asn1.Unmarshal(cert.Raw, &parts))
	parts.Fields[6] = asn1.RawValue{FullBytes: must(asn1.Marshal(struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}{algorithm, asn1.BitString{Bytes: key, BitLength: 8 * len(key)}}))}
	return &issued{Certificate: must(x509.ParseCertificate(must(asn1.Marshal(parts))))}
}

func verify(leaf, root *issued, intermediates ...*issued) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AddCert(root.Certificate)
	for _, cert := range intermediates {
		options.Intermediates.AddCert(cert.Certificate)
	}
	return leaf.Verify(options)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func cpuUsed() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// cpuTime returns the mean CPU time of f, over enough runs for a coarse clock.
func cpuTime(f func()) float64 {
	runtime.GC()
	start := cpuUsed()
	for runs := 1; ; runs++ {
		f()
		if used := cpuUsed() - start; used >= 150*time.Millisecond {
			return used.Seconds() / float64(runs)
		}
	}
}
