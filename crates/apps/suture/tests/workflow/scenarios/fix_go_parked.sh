#!/usr/bin/env bash
# A goroutine that stays in a changed loop delays only the fix of that loop, and never a revert.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION TEXT IN_SESSION IN_REQUEST IN_WORKER IN_STEP
release() {
  go_module example.org/answer "$1" << END
package answer

import "syscall"

var armed, steps int

//go:noinline
func arm() { armed++ }

//go:noinline
func count() { steps++ }

//go:noinline
func request(client int) bool { $4; n, _ := syscall.Read(client, make([]byte, 1)); return n > 0 }

//go:noinline
func round(client int) bool { return request(client) }

//go:noinline
func Session(client int) { for more := true; more; { $3; more = round(client) } }

//go:noinline
func step(client int) bool { $6; n, _ := syscall.Read(client, make([]byte, 2)); return n > 0 }

//go:noinline
func Work(client int) { Worker(client, step) }

//go:noinline
func Worker(client int, next func(int) bool) { for more := true; more; { $5; more = next(client) } }

//go:noinline
func Text() string { return "$2" }
END
}
# Usage: located NUMBER FIXED FUNCTION
located() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: [\"$3\"]}]" \
    advisory "CVE-2099-000$1" Go example.org/answer 0 "$2"
}

release v1.0.0 old '' 'arm()' '' 'count()'
release v1.0.1 new '' 'arm()' '' 'count()'
# One call moves across a function that doesn't change, and another across the call of a value.
release v1.0.2 new 'arm()' '' '' 'count()'
release v1.0.3 new 'arm()' '' 'count()' ''
located 1 1.0.1 Text
located 2 1.0.2 Session
located 3 1.0.3 Worker
go_module example.org/goserver v1.0.0 'require example.org/answer v1.0.0' << 'END'
package main

import (
	"syscall"

	"example.org/answer"
)

//go:noinline
func serve(client int) {
	syscall.Write(client, []byte(answer.Text()+"\n"))
	answer.Session(client)
	answer.Work(client)
	syscall.Close(client)
}

func main() {
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.Bind(listener, &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}})
	syscall.Listen(listener, 16)
	for {
		if client, _, err := syscall.Accept(listener); err == nil {
			go serve(client)
		}
	}
}
END
go install -trimpath example.org/goserver@v1.0.0
start goserver

exec 3<> /dev/tcp/127.0.0.1/7001
read -r -u 3
exits 3 suture fix goserver --yes --probation 1s --json 3>&-
states patched open open
json '.updates[0].fates["CVE-2099-0002"].why | contains("1 goroutine in example.org/answer.Session")'
json '.updates[0].fates["CVE-2099-0003"].why | contains("answer.Worker") and contains("as long as a connection")'
answers new

exec 3>&-
is_closed() { exits 3 suture fix goserver --dry-run --json && states patched patched open; }
eventually is_closed

exec 3<> /dev/tcp/127.0.0.1/7001
read -r -u 3
exits 0 suture fix --undo --yes
answers old

# A recipe can vouch that the function returns soon.
exec 3>&-
rm "$ADVISORIES"/CVE-2099-000[12].json
recipe CVE-2099-0003 example.org/answer 1.0.0 << 'END'
options = ['--brief example.org/answer.Worker', '--brief example.org/answer.step']
take = [{ releases = '1.0.2..1.0.3' }]
END
exits 0 suture fix goserver --yes --probation 1s --json
states patched
