package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"

	"oras.land/oras-go/v2/registry/remote/auth"
)

// A mock is a registry whose challenge names the realm in the query, and also a token service.
var mock = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/token" {
		io.WriteString(w, `{"token":"granted"}`)
	} else if r.Header.Get("Authorization") != "Bearer granted" {
		w.Header().Set("Www-Authenticate", fmt.Sprintf(`Bearer realm="%s/token"`, r.FormValue("realm")))
		w.WriteHeader(http.StatusUnauthorized)
	}
})
var plain, secure, neighbour = httptest.NewServer(mock), httptest.NewTLSServer(mock), must(net.Listen("tcp", "127.0.0.2:0"))
var client = &auth.Client{Client: secure.Client(), Credential: func(context.Context, string) (auth.Credential, error) {
	return auth.Credential{Username: "user", Password: "secret"}, nil
}}

func init() { go http.Serve(neighbour, mock) }

func logsIn(registry, realm string) bool {
	response, err := client.Do(must(http.NewRequest("GET", registry+"/v2/?realm="+realm, nil)))
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

func use() any {
	return []bool{logsIn(plain.URL, plain.URL), logsIn(secure.URL, secure.URL), logsIn(plain.URL, secure.URL)}
}

var probes = attacks{
	"downgrade":     func() bool { return logsIn(secure.URL, plain.URL) },
	"other-address": func() bool { return logsIn(plain.URL, "http://"+neighbour.Addr().String()) },
}
