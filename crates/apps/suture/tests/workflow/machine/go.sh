# A local proxy of Go modules, and a daemon in Go.
# shellcheck shell=bash
export GOPROXY=file://$WORK/proxy GOSUMDB=off GOPATH=$WORK/go GOMODCACHE=$WORK/go/mod GOBIN=$WORK/bin CGO_ENABLED=0

# Usage: [TESTS=SOURCE] [GO_LANGUAGE=1.19] go_module PATH VERSION [GO_MOD_LINE...] < SOURCE   Publishes a module with one file, and its tests.
go_module() {
  local tree=$WORK/modules/$1@$2 versions=$WORK/proxy/$1/@v
  mkdir -p "$tree" "$versions"
  cat > "$tree/source.go"
  [ -z "${TESTS:-}" ] || echo "$TESTS" > "$tree/source_test.go"
  printf '%s\n' "module $1" "go ${GO_LANGUAGE:-1.19}" "${@:3}" > "$tree/go.mod"
  cp "$tree/go.mod" "$versions/$2.mod"
  printf '{"Version": "%s"}\n' "$2" > "$versions/$2.info"
  echo "$2" >> "$versions/list"
  env -C "$WORK/modules" zip --quiet --recurse-paths --no-dir-entries "$versions/$2.zip" "$1@$2"
}

# Usage: go_library VERSION ANSWER   Publishes example.org/answer.
go_library() {
  go_module example.org/answer "$1" << END
package answer

//go:noinline
func Text() string { return "$2" }
END
}

# Usage: go_daemon [BUILD_FLAG...]   Installs `goserver`, which serves the answer of the library's v1.0.0.
# It avoids the package net, which would triple the time of a build with an empty cache.
go_daemon() {
  go_module example.org/goserver v1.0.0 'require example.org/answer v1.0.0' << 'END'
package main

import (
	"syscall"

	"example.org/answer"
)

//go:noinline
func serve(client int) {
	syscall.Write(client, []byte(answer.Text()+"\n"))
	syscall.Close(client)
}

func main() {
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.SetsockoptInt(listener, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err := syscall.Bind(listener, &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		panic(err)
	}
	syscall.Listen(listener, 16)
	for {
		if client, _, err := syscall.Accept(listener); err == nil {
			serve(client)
		}
	}
}
END
  go install "$@" example.org/goserver@v1.0.0
}
