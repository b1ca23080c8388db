#!/usr/bin/env bash
# Without a rehearsal file, `fix` tries a patch on a copy that has the daemon's arguments, and none of its data or secrets.
. "$(dirname "$0")/../machine.sh"

# Usage: library VERSION STATEMENT MODE
library() {
  go_module example.org/answer "$1" << END
package answer

import "syscall"

//go:noinline
func Text() string { $2 }

//go:noinline
func Prepare(data string) { syscall.Mkdir(data+"/spool", $3) }
END
}
library v1.0.0 'return "vulnerable"' 0777
library v1.0.1 'syscall.Exit(7); return ""' 0777
library v1.0.2 'return "fixed"' 0700
go_module example.org/goserver v1.0.0 'require example.org/answer v1.0.0' << 'END'
package main

import (
	"os"
	"syscall"

	"example.org/answer"
)

//go:noinline
func serve(client int) {
	syscall.Write(client, []byte(answer.Text()+"\n"))
	syscall.Close(client)
}

// No analysis can tell when this is called.
var prepare = answer.Prepare

func main() {
	if _, err := os.ReadFile(os.Args[1]); err != nil {
		panic("no settings")
	}
	if files, err := os.ReadDir(os.Args[2]); err != nil || len(files) > 0 {
		panic("no empty directory")
	}
	prepare(os.Args[2])
	listener, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	syscall.Bind(listener, &syscall.SockaddrInet4{Port: 7001, Addr: [4]byte{127, 0, 0, 1}})
	syscall.Listen(listener, 16)
	for {
		if client, _, err := syscall.Accept(listener); err == nil {
			serve(client)
		}
	}
}
END
GOBIN=/opt/bin go install -trimpath example.org/goserver@v1.0.0
mkdir -p /opt/data
install -m 644 /dev/null "/opt/the daemon's settings"
start /opt/bin/goserver "/opt/the daemon's settings" /opt/data

advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
exits 3 suture fix goserver --yes --probation 1s
prints 'trying once more'
prints 'of its rehearsal'
answers vulnerable

advisory CVE-2099-0001 Go example.org/answer 0 1.0.2
exits 0 suture fix goserver --yes --probation 1s --json
json '.verdicts[0].doubt == "example.org/answer.Prepare ran while a copy started, and not afterwards"'
answers fixed

exits 0 suture fix --undo --yes
chmod 600 /opt/the*
exits 0 suture fix goserver --yes --probation 1s
prints 'no rehearsal with goserver'
answers fixed

exits 0 suture fix --undo --yes
exits 0 suture fix goserver --yes --probation 1s --no-rehearsal
omits 'rehears'
answers fixed
