#!/usr/bin/env bash
# A fix that breaks a later test gets upstream's repair, without the other changes of later releases.
# Another case of that test fails in the running version too, which must not hide the regression.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION WORD WIDTH [FIELD [FIELD]]   No new field can go live.
release() {
  go_module example.org/answer "$1" << END
package answer

type calls struct{ ${4:-} n int }

type words struct{ ${5:-} n int }

var called, spoken = new(calls), new(words)

//go:noinline
func count(all *calls) { all.n++${4:+; all.resets++} }

//go:noinline
func word() (string, int) { count(called); spoken.n++${5:+; spoken.resets++}; return "$2", $3 }

func Version() string { return "$1" }

func Text() string { text, width := word(); return text[:width] }
END
}

release v1.0.0 old 3
go_daemon -trimpath
release v1.0.1 new 2
export TESTS='package answer
import "testing"
func TestWidth(t *testing.T) {
	t.Run("version", func(t *testing.T) { if Version() < "v1.0.2" { t.Fail() } })
	t.Run("width", func(t *testing.T) { if text, width := word(); width != len(text) { t.Fail() } })
}'
release v1.0.2 new 3 'resets int;'
release v1.0.3 new 3 'resets int;' 'resets int;'
EDIT='.affected[0].ecosystem_specific.imports = [{path: "example.org/answer", symbols: ["word"]}]' \
  advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
start goserver

exits 0 suture fix goserver --yes --probation 1s --json
states patched
answers new
