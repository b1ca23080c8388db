package main

import (
	"net/http/httptest"
	"os"
	"strings"

	echo "github.com/labstack/echo/v4"
)

var direct, grouped = echo.New(), echo.New()

func init() {
	site := must(os.MkdirTemp("", "site"))
	check(os.Mkdir(site+"/docs", 0o700))
	check(os.WriteFile(site+"/docs/page.txt", []byte("a page"), 0o600))
	direct.Static("/", site)
	grouped.Group("").Static("/", site)
}

func get(router *echo.Echo, path string) string {
	response := httptest.NewRecorder()
	router.ServeHTTP(response, httptest.NewRequest("GET", path, nil))
	return response.Header().Get("Location") + response.Body.String()
}

func use() any {
	return []string{get(direct, "/docs/page.txt"), get(direct, "/docs"), get(grouped, "/docs/page.txt")}
}

var probes = attacks{
	"backslash": func() bool { return strings.HasPrefix(get(direct, "/%5cexample.org%2f.."), `/\`) },
	"group":     func() bool { return strings.HasPrefix(get(grouped, "//example.org%2f.."), "//") },
	"slash":     func() bool { return strings.HasPrefix(get(direct, "//example.org%2f.."), "//") },
}
