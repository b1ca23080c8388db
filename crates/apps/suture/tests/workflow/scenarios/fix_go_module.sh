#!/usr/bin/env bash
# `fix` patches a Go module, keeps the patch over a restart, and reverts it with --undo.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_library v1.0.1 fixed
go_daemon -trimpath
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
start goserver

exits 3 suture fix goserver --dry-run --json
json ".updates[0] | .processes.goserver == [$PID] and (.holes | has(\"CVE-2099-0001\"))"
# Without a terminal, nobody can confirm.
exits 2 suture fix goserver
answers vulnerable

exits 0 suture fix goserver --yes --probation 1s
answers fixed

stop
start goserver
eventually answers fixed
eventually exits 0 suture fix goserver --dry-run

exits 0 suture fix --undo --yes
answers vulnerable
exits 3 suture fix goserver --dry-run
