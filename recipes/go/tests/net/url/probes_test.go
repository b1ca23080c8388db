// Model-labelled probes for backports of net/url.

package url_test

import (
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// Nothing may come before the opening bracket of an IP literal.
func TestCVE_2026_25679(t *testing.T) {
	checkHosts(t, "x[::1]", "good.example[::1]", "good.example[::1]:443", "good.example:80[::1]:443",
		"user@x[::1]", "x[fe80::1%25eth0]", "[[::1]", "[::2][::1]")
}

// Dot-dot segments do not copy the path that was resolved so far.
func TestCVE_2026_56860(t *testing.T) {
	base := &url.URL{Scheme: "https", Host: "host.example", Path: "/one/two/three"}
	long := strings.Repeat("a", 20000)
	for _, c := range []struct{ name, ref, want string }{
		{"down, then up", strings.Repeat("a/", 10000) + strings.Repeat("../", 10000) + "end", "/one/two/end"},
		{"down and up in turn", long + strings.Repeat("/b/..", 5000) + "/end", "/one/two/" + long + "/end"},
	} {
		var got *url.URL
		used := allocated(func() { got = base.ResolveReference(&url.URL{Path: c.ref}) })
		if used > 100*len(c.ref) {
			t.Errorf("%s: %d bytes allocated for a path of %d", c.name, used, len(c.ref))
		}
		if got.Path != c.want {
			t.Errorf("%s: path %.50q", c.name, got.Path)
		}
	}
	for ref, want := range map[string]string{
		"": "/one/two/three", "x": "/one/two/x", ".": "/one/two/", "./x/": "/one/two/x/", "..": "/one/", "../x": "/one/x",
		"../..": "/", "../../../../x": "/x", "/../x": "/x", "/x/./y/../z": "/x/z", "x//../y": "/one/two/x/y",
		"x//y": "/one/two/x//y", "..x/x..": "/one/two/..x/x..", "x%2Fy/../z%2F": "/one/two/z%2F",
	} {
		if got, err := base.Parse(ref); err != nil || got.EscapedPath() != want {
			t.Errorf("%q: got %v, %v, want the path %q", ref, got, err, want)
		}
	}
}

// Only an IPv6 address may stand in brackets.
func TestCVE_2025_47912(t *testing.T) {
	// Fixed releases differ on IPv4-mapped addresses, so there is none here.
	checkHosts(t, "[host.example]", "[host.example]:443", "[host.example%25eth0]", "[192.0.2.1]", "[192.0.2.1]:443",
		"[192.0.2.1%25eth0]", "[]", "[::g]", "[1:2:3:4:5:6:7]", "[1:2:3:4:5:6:7:8:9]", "[1::2::3]", "[fe80::1%25]", "[::1]]")
}

// A query may have 10000 parameters, unless GODEBUG sets another limit.
func TestCVE_2025_61726(t *testing.T) {
	check := func(t *testing.T, count int, accepted bool) {
		t.Helper()
		distinct := make([]string, count)
		for i := range distinct {
			distinct[i] = "k" + strconv.Itoa(i) + "=v"
		}
		want := 0
		if accepted {
			want = count
		}
		for _, query := range []string{strings.Join(distinct, "&"), "k" + strings.Repeat("&k", count-1)} {
			values, err := url.ParseQuery(query)
			if (err == nil) != accepted || size(values) != want {
				t.Errorf("ParseQuery of %d parameters: %d values, error %v", count, size(values), err)
			}
			if got := size((&url.URL{RawQuery: query}).Query()); got != want {
				t.Errorf("Query of %d parameters: %d values", count, got)
			}
		}
	}
	check(t, 3, true)
	check(t, 10000, true)
	check(t, 10001, false)

	t.Run("GODEBUG", func(t *testing.T) {
		t.Setenv("GODEBUG", "urlmaxqueryparams=0")
		check(t, 10001, true)
		t.Setenv("GODEBUG", "urlmaxqueryparams=20000")
		check(t, 10001, true)
		t.Setenv("GODEBUG", "urlmaxqueryparams=10")
		check(t, 9, true)
		check(t, 11, false)
	})
}

func size(values url.Values) (count int) {
	for _, list := range values {
		count += len(list)
	}
	return count
}

// checkHosts checks that the invalid authorities are refused and that ordinary ones are not.
func checkHosts(t *testing.T, invalid ...string) {
	t.Helper()
	for name, parse := range map[string]func(string) (*url.URL, error){"Parse": url.Parse, "ParseRequestURI": url.ParseRequestURI} {
		for _, authority := range invalid {
			if got, err := parse("https://" + authority + "/"); err == nil {
				t.Errorf("%s accepted %q as the host %q", name, authority, got.Host)
			}
		}
		for authority, want := range map[string]string{
			"host.example": "host.example", "192.0.2.1:443": "192.0.2.1:443", "[::1]": "[::1]",
			"user:word@[2001:db8::1]:443": "[2001:db8::1]:443", "[fe80::1%25eth0]": "[fe80::1%eth0]",
			"[fe80::1%25%65th0]:443": "[fe80::1%eth0]:443",
		} {
			if got, err := parse("https://" + authority + "/a[0]?b[]=c"); err != nil || got.Host != want {
				t.Errorf("%s of %q: got %v, %v, want the host %q", name, authority, got, err, want)
			}
		}
	}
}

func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}
