package main

import (
	"io"
	"net/http"
	"reflect"

	"github.com/gin-gonic/gin"
)

var address = listening(func(address string) error {
	gin.SetMode(gin.ReleaseMode)
	router, proxies := gin.New(), []string{"127.0.0.0/8"}
	// The fixed version replaces the field with a method.
	if field := reflect.ValueOf(router).Elem().FieldByName("TrustedProxies"); field.IsValid() {
		field.Set(reflect.ValueOf(proxies))
	} else {
		check(any(router).(interface{ SetTrustedProxies([]string) error }).SetTrustedProxies(proxies))
	}
	router.GET("/client", func(c *gin.Context) { c.String(http.StatusOK, c.ClientIP()) })
	return router.Run(address)
})

func client(forwarded string) string {
	request := must(http.NewRequest("GET", "http://"+address+"/client", nil))
	request.Header.Set("X-Forwarded-For", forwarded)
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body)))
}

func use() any { return []string{client(""), client("192.0.2.7"), client("192.0.2.7, 127.0.0.2")} }

var probes = attacks{
	"one-proxy":   func() bool { return client("198.51.100.1, 192.0.2.7") != "192.0.2.7" },
	"two-proxies": func() bool { return client("198.51.100.1, 192.0.2.7, 127.0.0.2") != "192.0.2.7" },
}
