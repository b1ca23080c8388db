#!/usr/bin/env bash
# `fix` patches a Go module, keeps the patch over a restart, reverts it with --undo, and is removed by `leave`.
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
prints '/var/lib/suture/fix the patches'
exits 3 without go bwrap -- suture fix goserver --yes
prints 'sudo apt-get install bubblewrap golang-go'
omits 'porting'
# Debian 12's own Go can't fetch the toolchain of the program.
printf '#!/bin/sh\necho %s\n' "'{\"GOVERSION\": \"go1.19.8\"}'" | install -D /dev/stdin old/go
exits 3 env PATH="$WORK/old:$PATH" suture fix goserver --yes
prints '`go` is go1.19.8, which fetches no other toolchain'
omits 'porting'
answers vulnerable

rehearsal goserver "$(which goserver)" "$(which goserver)"
exits 0 suture fix goserver --yes --probation 1s
prints 'patched CVE-2099-0001 verified'
# Without the fixed build, the changed answer of the load counts against the patch.
exits 5 suture rehearse /var/lib/suture/fix/bundles/*.bundle --settings /var/lib/suture/sources/*.toml --json
json '.functions | length > 0 and all(.under_load and (.at_startup | not))'
answers fixed

stop
start goserver
eventually answers fixed
eventually exits 0 suture fix goserver --dry-run

# The verdict comes from the process, whatever the agent remembers.
exits 0 suture revert --all
prints '`sudo suture fix --undo` reverts it for good'
exits 3 suture fix goserver --dry-run
exits 0 suture fix goserver --yes --probation 1s
answers fixed

# The patch outlives its agent, and the next `fix` takes it over.
exits 0 suture leave --yes --json
json ".patches == [{title: .patches[0].title, rollout: null, vulnerabilities: [\"CVE-2099-0001\"], processes: {goserver: [$PID]}, outcome: \"until-restart\"}]"
[ ! -e /var/lib/suture/fix ] && [ ! -e /usr/local/bin/suture ] || fail 'files are left'
answers fixed
rm /var/lib/suture/sources/*.toml
exits 0 suture fix goserver --yes --probation 1s

# A later advisory is about the version that the patch has brought in.
advisory CVE-2099-0002 Go example.org/answer 1.0.1
verdicts='[.verdicts[] | [.id, .state]] == [["CVE-2099-0002", "open"], ["CVE-2099-0001", "patched"]]'
exits 3 suture fix goserver --dry-run --json
json "$verdicts"
exits 0 suture ps --outdated --pid "$PID" --json
json "$verdicts"

exits 0 suture fix --undo --yes
answers vulnerable
exits 3 suture fix goserver --dry-run
