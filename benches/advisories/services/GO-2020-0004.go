package main

import (
	"io"
	"net/http"
	"time"

	nanoauth "github.com/nanobox-io/golang-nanoauth"
)

var page = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "private") })
var guard = &nanoauth.Auth{Header: "X-Token"}
var address = listening(func(address string) error { return guard.ListenAndServe(address, "secret", page) })

func status(token string) int {
	request := must(http.NewRequest("GET", "http://"+address, nil))
	request.Header.Set("X-Token", token)
	response := must(http.DefaultClient.Do(request))
	response.Body.Close()
	return response.StatusCode
}

func use() any { return []int{status("secret"), status("wrong")} }

// A second listener without a token must not open the first one.
func opens(listen func(string, string, http.Handler, ...string) error) bool {
	go listen("127.0.0.1:0", "", page)
	time.Sleep(time.Second)
	return status("wrong") == http.StatusOK
}

var probes = attacks{
	"plain": func() bool { return opens(new(nanoauth.Auth).ListenAndServe) },
	"tls": func() bool {
		return opens((&nanoauth.Auth{Certificate: must(nanoauth.Generate("localhost"))}).ListenAndServeTLS)
	},
}
