// Model-labelled probes for backports of net/http.

package http_test

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

const headersFrame, settingsFrame = 1, 4

func frame(kind, flags, stream byte, payload ...byte) []byte {
	return append([]byte{0, 0, byte(len(payload)), kind, flags, 0, 0, 0, stream}, payload...)
}

// getAfter makes a request to an HTTP/2 server that sends the given frames before its response.
// The server waits for the request's headers, so that a vulnerable client never enters its endless loop.
func getAfter(t *testing.T, frames []byte) error {
	server := httptest.NewUnstartedServer(nil)
	server.EnableHTTP2 = true
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		"h2": func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
			const prefaceLength, endOfStreamAndHeaders, status200 = 24, 5, 0x88
			io.CopyN(io.Discard, conn, prefaceLength)
			head := make([]byte, 9)
			for head[3] != headersFrame {
				if _, err := io.ReadFull(conn, head); err != nil {
					return
				}
				io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head)>>8))
			}
			conn.Write(slices.Concat(frames, frame(headersFrame, endOfStreamAndHeaders, head[8], status200)))
			io.Copy(io.Discard, conn)
		},
	}
	server.StartTLS()
	defer server.Close()
	defer server.CloseClientConnections()
	client := server.Client()
	client.Timeout = 8 * time.Second
	response, err := client.Get(server.URL)
	if err == nil {
		response.Body.Close()
	} else if err.(*url.Error).Timeout() {
		t.Fatalf("the request hangs: %v", err)
	}
	return err
}

// The HTTP/2 client rejects settings that are out of range, such as a maximum frame size of 0.
func TestCVE_2026_33814(t *testing.T) {
	const enablePush, maxFrameSize, unknown = 2, 5, 0xf0
	for _, c := range []struct {
		id    byte
		value uint32
		valid bool
	}{
		{maxFrameSize, 0, false},
		{maxFrameSize, 1<<14 - 1, false},
		{maxFrameSize, 1 << 14, true},
		{maxFrameSize, 1<<24 - 1, true},
		{maxFrameSize, 1 << 24, false},
		{enablePush, 0, true},
		{enablePush, 2, false},
		{unknown, 0, true},
	} {
		settings := frame(settingsFrame, 0, 0, binary.BigEndian.AppendUint32([]byte{0, c.id}, c.value)...)
		for index, before := range [][]byte{nil, frame(settingsFrame, 0, 0)} {
			if err := getAfter(t, slices.Concat(before, settings)); (err == nil) != c.valid {
				t.Errorf("setting %d = %d in frame %d: error = %v", c.id, c.value, index, err)
			}
		}
	}
}

func checkCookies(t *testing.T, count int, parsed bool) {
	t.Helper()
	want := 0
	if parsed {
		want = count
	}
	line := func(n int) string { return "a=b" + strings.Repeat("; a=b", n-1) }
	separate := strings.Split(line(count), "; ")
	for _, lines := range [][]string{{line(count)}, {line(count / 2), line(count - count/2)}, separate} {
		request := &http.Request{Header: http.Header{"Cookie": lines}}
		if got := len(request.Cookies()); got != want {
			t.Errorf("%d cookies in %d lines: Cookies returns %d, want %d", count, len(lines), got, want)
		}
		if _, err := request.Cookie("a"); (err == nil) != parsed {
			t.Errorf("%d cookies in %d lines: Cookie returns the error %v", count, len(lines), err)
		}
		if later, ok := any(request).(interface{ CookiesNamed(string) []*http.Cookie }); ok {
			if got := len(later.CookiesNamed("a")); got != want {
				t.Errorf("%d cookies in %d lines: CookiesNamed returns %d, want %d", count, len(lines), got, want)
			}
		}
	}
	response := &http.Response{Header: http.Header{"Set-Cookie": separate}}
	if got := len(response.Cookies()); got != want {
		t.Errorf("%d cookies in a response: Cookies returns %d, want %d", count, got, want)
	}
}

// The cookies of a request or response are ignored if there are more than 3,000, or than httpcookiemaxnum allows.
func TestCVE_2025_58186(t *testing.T) {
	checkCookies(t, 2, true)
	checkCookies(t, 3000, true)
	checkCookies(t, 3001, false)
	t.Run("GODEBUG", func(t *testing.T) {
		t.Setenv("GODEBUG", "httpcookiemaxnum=5")
		checkCookies(t, 5, true)
		checkCookies(t, 6, false)
		t.Setenv("GODEBUG", "httpcookiemaxnum=0")
		checkCookies(t, 3001, true)
	})
}

// A chunk-size line must end in CRLF and hold no other CR.
func TestCVE_2025_22871(t *testing.T) {
	for _, c := range []struct {
		first, last string
		valid       bool
	}{
		{"5\r\n", "0\r\n", true},
		{"5;a=b\r\n", "0;a\r\n", true},
		{"5 \t\r\n", "0\r\n", true},
		{"5\n", "0\r\n", false},
		{"5;a=b\n", "0\r\n", false},
		{"5\r\n", "0\n", false},
		{"5\r\r\n", "0\r\n", false},
		{"5\r \n", "0\r\n", false},
		{"5;a\rb\r\n", "0\r\n", false},
	} {
		message := func(start string) *bufio.Reader {
			return bufio.NewReader(strings.NewReader(start + "\r\nTransfer-Encoding: chunked\r\n\r\n" + c.first + "hello\r\n" + c.last + "\r\n"))
		}
		request, err := http.ReadRequest(message("POST / HTTP/1.1\r\nHost: a.test"))
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.ReadResponse(message("HTTP/1.1 200 OK"), nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, body := range map[string]io.Reader{"request": request.Body, "response": response.Body} {
			if got, err := io.ReadAll(body); (err == nil) != c.valid || c.valid && string(got) != "hello" {
				t.Errorf("%s with the lines %q and %q: body %q, error %v", name, c.first, c.last, got, err)
			}
		}
	}
}

type roundTripper func(*http.Request) *http.Response

func (f roundTripper) RoundTrip(request *http.Request) (*http.Response, error) {
	return f(request), nil
}

// A redirect to another domain drops Proxy-Authorization and Proxy-Authenticate.
func TestCVE_2025_4673(t *testing.T) {
	for target, keeps := range map[string]bool{"http://a.test/next": true, "http://b.test/next": false} {
		for _, name := range []string{"Proxy-Authorization", "Proxy-Authenticate", "proxy-authorization"} {
			var got http.Header
			client := &http.Client{Transport: roundTripper(func(request *http.Request) *http.Response {
				if request.URL.Path != "/next" {
					return &http.Response{StatusCode: http.StatusFound, Header: http.Header{"Location": {target}}, Body: http.NoBody}
				}
				got = request.Header
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}
			})}
			request, _ := http.NewRequest("GET", "http://a.test/", nil)
			request.Header = http.Header{name: {"secret"}, "Accept": {"text/plain"}}
			if _, err := client.Do(request); err != nil {
				t.Fatal(err)
			}
			if _, kept := got[name]; kept != keeps || got.Get("Accept") != "text/plain" {
				t.Errorf("%s on a redirect to %s: got the headers %v", name, target, got)
			}
		}
	}
}

// A domain in NO_PROXY matches neither the zone of an IPv6 address nor the end of an IPv4 address.
func TestCVE_2025_22870(t *testing.T) {
	// ProxyFromEnvironment reads these once in a process. It makes no connection.
	t.Setenv("REQUEST_METHOD", "")
	for name, value := range map[string]string{"HTTP_PROXY": "http://proxy.test", "NO_PROXY": "*.a.test,b.test,.2.1,2001:db8::2,198.51.100.0/24"} {
		t.Setenv(name, value)
		t.Setenv(strings.ToLower(name), value)
	}
	for host, proxied := range map[string]bool{
		"[2001:db8::1%.a.test]:80":  true,
		"[2001:db8::1%x.b.test]:80": true,
		"192.0.2.1":                 true,
		"[2001:db8::1]":             true,
		"c.test":                    true,
		"x.a.test":                  false,
		"b.test":                    false,
		"198.51.100.7":              false,
		"[2001:db8::2]":             false,
		"[2001:db8::2%zone]":        false,
	} {
		proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "http", Host: host}})
		if err != nil || (proxy != nil) != proxied {
			t.Errorf("%s: proxy %v, error %v, want proxied = %v", host, proxy, err, proxied)
		}
	}
}
