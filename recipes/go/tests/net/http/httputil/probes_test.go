// Model-labelled probes for backports of net/http/httputil.

package httputil_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
)

type queryRecorder struct{ query *string }

func (r *queryRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	r.query = &request.URL.RawQuery
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}, nil
}

// checkQuery sends unsorted parameters, so that encoding them again shows even where url.ParseQuery has no limit.
func checkQuery(t *testing.T, count int, encodedAgain bool) {
	t.Helper()
	query := strings.Repeat("x=1&", count-1) + "hidden=1"
	want := query
	if encodedAgain {
		visible, _ := url.ParseQuery(query)
		want = visible.Encode()
	}
	for name, proxy := range map[string]*httputil.ReverseProxy{
		"Rewrite":  {Rewrite: func(*httputil.ProxyRequest) {}},
		"Director": {Director: func(request *http.Request) { request.ParseForm() }},
	} {
		var backend queryRecorder
		proxy.Transport = &backend
		proxy.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://a.test/?"+query, nil))
		if backend.query == nil {
			t.Errorf("%s with %d parameters: not forwarded", name, count)
		} else if got := *backend.query; got != want {
			t.Errorf("%s with %d parameters: forwarded %.20q (%d bytes), want %.20q (%d bytes)", name, count, got, len(got), want, len(want))
		}
	}
}

// Beyond the limit on query parameters, ReverseProxy forwards only what url.ParseQuery returns.
func TestCVE_2026_39825(t *testing.T) {
	checkQuery(t, 2, false)
	checkQuery(t, 10000, false)
	checkQuery(t, 10001, true)
	t.Run("GODEBUG", func(t *testing.T) {
		t.Setenv("GODEBUG", "urlmaxqueryparams=5")
		checkQuery(t, 6, true)
	})
}
