#!/usr/bin/env bash
# Only the fixed function keeps an object that a connection has on its stack. That connection stays wholly in old code.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION STATEMENT ANSWER [STATEMENT_FAR_BELOW]
release() {
  go_module example.org/answer "$1" << END
package answer

import "syscall"

var Keep = func(*[4]int) {}

//go:noinline
func check(id *[4]int) string { $2; return "$3\n"[id[0]:] }

//go:noinline
func pass(id *[4]int) []byte { return []byte(check(id)) }

$(for n in {1..9}; do printf '//go:noinline\nfunc down%s(id *[4]int) { down%s(id) }\n' "$n" $((n + 1)); done)

//go:noinline
func down10(id *[4]int) { ${4:-Keep(nil)}; if id[0] > 0 { syscall.Read(0, nil) } }

//go:noinline
func Greet() { var id [4]int; down1(&id) }

//go:noinline
func Session(client int) {
	var id [4]int
	for n := 1; n > 0; n, _ = syscall.Read(client, make([]byte, 1)) {
		syscall.Write(client, pass(&id))
	}
}
END
}
release v1.0.0 'Keep(nil)' old
release v1.0.1 'Keep(id)' new
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
go_module example.org/goserver v1.0.0 'require example.org/answer v1.0.0' << 'END'
package main

import ("syscall"; "example.org/answer")

func main() {
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.Bind(listener, &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}})
	for syscall.Listen(listener, 16) == nil {
		if client, _, err := syscall.Accept(listener); err == nil {
			answer.Greet()
			go answer.Session(client)
		}
	}
}
END
go install -trimpath example.org/goserver@v1.0.0
start goserver

exec 3<> /dev/tcp/127.0.0.1/7001
read -r -u 3
exits 3 suture fix goserver --yes --probation 1s --json 3>&-
json '.updates[0].fates["CVE-2099-0001"].why | contains("1 goroutine in example.org/answer.Session")'
answers new
echo >&3
read -r -u 3 line
[ "$line" = old ] || fail "the old connection answers $line"

exec 3>&-
eventually exits 0 suture fix goserver --dry-run

# A function that doesn't serve can be waited for, although one that may get its object reads input.
release v1.0.2 'Keep(id)' new 'Keep(id)'
advisory CVE-2099-0002 Go example.org/answer 0 1.0.2
exits 0 suture fix goserver --yes --probation 1s --json
states patched patched
