#!/usr/bin/env bash
# A go.mod that no patch can follow blocks only the fix of the release that brings it. A later fix needs a test.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION VERSION_OF_ITS_LIBRARY LETTERS
release() {
  go_module example.org/goserver "$1" "require example.org/answer $2" << END
package main

import (_ "embed"; "syscall"; "example.org/answer")

//go:noinline
func first() string { return "${3:0:1}" }

//go:noinline
func second() string { return "${3:1:1}" }

//go:noinline
func third() string { return "${3:2:1}" }

//go:noinline
func serve(client int) { syscall.Write(client, []byte(first()+second()+third()+answer.Text()+"\n")); syscall.Close(client) }

func main() {
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.Bind(listener, &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}})
	for syscall.Listen(listener, 16) == nil {
		if client, _, err := syscall.Accept(listener); err == nil {
			serve(client)
		}
	}
}
END
}
# Usage: located NUMBER MODULE FIXED FUNCTION
located() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/$2\", symbols: [\"$4\"]}]" \
    advisory "CVE-2099-000$1" Go "example.org/$2" 0 "$3"
}

# The library's fix embeds a file, which its running version of the language doesn't allow.
for version in v0.9.0 v1.0.0; do GO_LANGUAGE=1.11 go_library $version d; done
echo -n D | install -D -m 644 /dev/stdin modules/example.org/answer@v1.0.1/text
GO_LANGUAGE=1.17 go_module example.org/answer v1.0.1 << 'END'
package answer

import _ "embed"

//go:embed text
var text string

//go:noinline
func Text() string { return text }
END
release v1.0.0 v1.0.0 abc
go install -trimpath example.org/goserver@v1.0.0
release v1.0.1 v0.9.0 Abc
export TESTS='package main
import "testing"
func TestSecond(t *testing.T) { if second() != "B" { t.Fail() } }'
release v1.0.2 v0.9.0 ABc
release v1.0.3 v0.9.0 ABC
located 1 goserver 1.0.1 first
located 2 goserver 1.0.2 second
located 3 goserver 1.0.3 third
located 4 answer 1.0.1 Text
start goserver
answers abcd

exits 3 suture fix goserver --yes --probation 1s --json
states open patched open patched
json '.updates[0].fates["CVE-2099-0001"].why | contains("go.mod of example.org/goserver v1.0.1: it lowers example.org/answer")'
json '.updates[0].ports["CVE-2099-0002"].confirmation == {state: "test", why: "goserver.TestSecond"}'
json '.updates[0].fates["CVE-2099-0003"].why | contains("differs from v1.0.3 in `go.mod`")'
answers aBcD
