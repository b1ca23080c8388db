#!/usr/bin/env bash
# Changes that can't go live, or that a fix doesn't need, cost no build.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION LIMIT ANSWER [FIELD]
release() {
  gofmt << END | go_module example.org/answer "$1"
package answer

type counts struct {
	${4:-}
	calls int
}

var total *counts

var Limit = $2

//go:noinline
func count() { total = &counts{calls: Limit${4:+, resets: Limit}} }

//go:noinline
func Text() string { return "$3" }

func init() { count() }
END
}
release v1.0.0 1 old
go_daemon -trimpath
release v1.0.1 2 old
release v1.0.2 2 new
release v1.0.3 2 new 'resets int'
EDIT='.affected[0].ecosystem_specific.imports = [{path: "example.org/answer", symbols: ["Text"]}]' \
  advisory CVE-2099-0001 Go example.org/answer 0 1.0.2
advisory CVE-2099-0002 Go example.org/answer 0 1.0.3
start goserver

exits 3 suture fix goserver --yes --probation 1s --json
states patched open
json '.updates[0].fates["CVE-2099-0002"].why | contains("resets") and contains("names no package and no commit")'
[ "$(grep -c 'building with [0-9]' <<< "$ERRORS")" = 1 ]
answers new
