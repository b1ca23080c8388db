// Model-labelled probes for backports of net/mail.

package mail_test

import (
	"net/mail"
	"runtime"
	"strings"
	"testing"
	"time"
)

// A domain literal is not copied again for each of its characters.
func TestCVE_2025_61725(t *testing.T) {
	if _, err := mail.ParseAddress("user@[192.0.2.1]"); err != nil && strings.HasPrefix(runtime.Version(), "go1.22") {
		t.Skip("domain literals are parsed from Go 1.23 on")
	}
	checkAddress(t, "user@[192.0.2.1]", "", "user@[192.0.2.1]")
	checkAddress(t, "Name <user@[192.0.2.1]>", "Name", "user@[192.0.2.1]")
	long := strings.Repeat("1", 20000)
	for _, input := range []string{"user@[" + long + "]", "user@[" + long, "Name <user@[" + long + "]>", "user@[]", "user@[192.0.2.1"} {
		checkLinear(t, input, func() {
			if _, err := mail.ParseAddress(input); err == nil {
				t.Errorf("%.40q was accepted", input)
			}
		})
	}
}

// A comment in an address or a date is not copied again for each of its characters.
func TestCVE_2026_39820(t *testing.T) {
	checkAddress(t, `user@host.example (Zoë (inner) \) end)`, "Zoë (inner) ) end", "user@host.example")
	if _, err := mail.ParseAddress("user@host.example (open"); err == nil {
		t.Error("an unclosed comment was accepted")
	}
	for _, comment := range []string{strings.Repeat("a", 20000), strings.Repeat("(", 10000) + strings.Repeat(")", 10000)} {
		checkAddress(t, "user@host.example ("+comment+")", comment, "user@host.example")
		date := "Tue, 3 Mar 2020 04:05:06 +0000 (" + comment + ")"
		checkLinear(t, date, func() {
			if got, err := mail.ParseDate(date); err != nil || !got.Equal(time.Date(2020, 3, 3, 4, 5, 6, 0, time.UTC)) {
				t.Errorf("%.40q: got %v, %v", date, got, err)
			}
		})
	}
}

// Adjacent encoded words of a name are not copied again for each further word.
func TestCVE_2026_42499(t *testing.T) {
	word := func(text string) string { return "=?utf-8?q?" + text + "?= " }
	text := strings.Repeat("a", 50)
	for phrase, want := range map[string]string{
		"Plain Name ":                                        "Plain Name",
		word("Zo") + word("=C3=AB"):                          "Zoë",
		"a " + word("b") + word("c"):                         "a bc",
		word("a") + word("b") + `"c" `:                       "ab c",
		word("a") + word("b") + "c " + word("d") + word("e"): "ab c de",
		strings.Repeat(word(text), 6000):                     strings.Repeat(text, 6000),
	} {
		checkAddress(t, phrase+"<user@host.example>", want, "user@host.example")
	}
}

func checkAddress(t *testing.T, input, name, address string) {
	t.Helper()
	checkLinear(t, input, func() {
		if got, err := mail.ParseAddress(input); err != nil {
			t.Errorf("%.40q: %.100v", input, err)
		} else if got.Name != name || got.Address != address {
			t.Errorf("%.40q: name %.40q, address %.40q", input, got.Name, got.Address)
		}
	})
}

func checkLinear(t *testing.T, input string, parse func()) {
	t.Helper()
	if used := allocated(parse); used > 1<<20+200*len(input) {
		t.Errorf("%.40q: %d bytes allocated to parse %d", input, used, len(input))
	}
}

func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}
