#!/usr/bin/env bash
# A Go program restarts only on request, after a rehearsal, and has a way back.
. "$(dirname "$0")/../machine.sh"

# Usage: failing VERSION CONDITION   Publishes a fix whose program doesn't start under that condition.
# It requires a version of another module that has a vulnerability of its own.
failing() {
  go_module example.org/answer "$1" 'require example.org/words v1.1.0' << END
package answer

import ("syscall"; "example.org/words")

// It needs a low port, also in a rehearsal.
func init() {
	socket, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
	if $2 || syscall.Bind(socket, &syscall.SockaddrInet4{Port: 953, Addr: [4]byte{127, 0, 0, 1}}) != nil { syscall.Exit(1) }
}
func Text() string { return words.Text() }
END
  advisory CVE-2099-0001 Go example.org/answer 0 "${1#v}"
}
words() { go_module example.org/words "$1" <<< "package words; func Text() string { return \"$2\" }"; }
words v1.0.0 vulnerable
go_module example.org/answer v1.0.0 'require example.org/words v1.0.0' \
  <<< 'package answer; import "example.org/words"; func Text() string { return words.Text() }'
go_daemon -trimpath
words v1.1.0 flawed
words v1.2.0 fixed
cp bin/goserver released
supervised goserver
needs_restart CVE-2099-0001 example.org/answer 1.0.0
failing v1.0.1 true

exits 3 suture fix goserver --yes
prints "suture fix $PID --restart"
exits 2 suture fix goserver --restart-with respawn
exits 3 suture fix goserver --yes --restart
prints 'has no systemd unit of its own'
exits 3 suture fix goserver --yes --restart-with respawn
prints 'fails the check `new-version`'
same_process

failing v1.0.2 false
advisory CVE-2099-0002 Go example.org/words 1.1.0 1.2.0
exits 0 suture fix goserver --yes --restart-with respawn --probation 1s --json
json '[.restarts[].state, .updates[].fates[].state] == ["done", "restart"]'
answers fixed
exits 0 suture leave --dry-run --json
json '[.patches[] | .outcome, .vulnerabilities[]] == ["stays-installed", "CVE-2099-0001"]'
exits 0 suture fix goserver --undo
answers fixed
exits 0 suture fix goserver --undo --restart
answers vulnerable
cmp released bin/goserver
