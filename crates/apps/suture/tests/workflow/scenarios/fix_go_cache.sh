#!/usr/bin/env bash
# A fix of what a cache keeps goes live only while that cache is empty, and a filled one holds back no other fix.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION TEXT RIGHTS
release() {
  go_module example.org/answer "$1" << END
package answer

var kept = map[int]int{}

var base = 1

//go:noinline
func compute(user int) int { return base*$3 + user }

//go:noinline
func Rights(user int) int {
	own, ok := kept[user]
	if !ok {
		own = compute(user)
		kept[user] = own
	}
	return own
}

//go:noinline
func Text() string { return "$2" }
END
}
# Usage: located NUMBER FIXED FUNCTION
located() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: [\"$3\"]}]" \
    advisory "CVE-2099-000$1" Go example.org/answer 0 "$2"
}
# Usage: has_rights NUMBER
has_rights() {
  exec 3<> /dev/tcp/127.0.0.1/7001
  echo >&3
  [ "$(tail -n 1 <&3)" = "$1" ] || fail "the rights are not $1"
  exec 3>&-
}

release v1.0.0 old 9
release v1.0.1 new 9
release v1.0.2 new 5
located 1 1.0.1 Text
located 2 1.0.2 compute
go_module example.org/goserver v1.0.0 'require example.org/answer v1.0.0' << 'END'
package main

import (
	"syscall"

	"example.org/answer"
)

//go:noinline
func serve(client int) {
	syscall.Write(client, []byte(answer.Text()+"\n"))
	if n, _ := syscall.Read(client, make([]byte, 1)); n > 0 {
		syscall.Write(client, []byte{byte('0' + answer.Rights(0)), '\n'})
	}
	syscall.Close(client)
}

func main() {
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.SetsockoptInt(listener, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	syscall.Bind(listener, &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}})
	syscall.Listen(listener, 16)
	for {
		if client, _, err := syscall.Accept(listener); err == nil {
			serve(client)
		}
	}
}
END
go install -trimpath example.org/goserver@v1.0.0
start goserver

has_rights 9
exits 3 suture fix goserver --yes --probation 1s --json
states patched open
json '.updates[0].fates["CVE-2099-0002"].why | contains("example.org/answer.kept keeps")'
answers new
exits 0 suture fix --undo --yes
stop

start goserver
exits 0 suture fix goserver --yes --probation 1s --json
states patched patched
has_rights 5

# The next process has filled its cache by the time that it gets the kept patch.
agent=$(pgrep --full '^[^ ]* agent --settings')
kill -STOP "$agent"
stop
start goserver
has_rights 9
kill -CONT "$agent"
eventually answers new
exits 3 suture fix goserver --dry-run --json
states patched open
