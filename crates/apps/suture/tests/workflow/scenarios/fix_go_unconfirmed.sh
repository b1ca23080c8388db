#!/usr/bin/env bash
# A port that differs from the fixed release goes live only if a test confirms it, or if the user takes it.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION WORD WORD WORD [FIELD]   The vulnerable functions reach a type, whose new field can't go live.
release() {
  go_module example.org/answer "$1" << END
package answer

type counts struct{ ${5:-} calls int }

var total = new(counts)

//go:noinline
func count(all *counts) { all.calls++${5:+; all.resets++} }

//go:noinline
func first() string { count(total); return "$2" }

//go:noinline
func second() string { count(total); return "$3" }

//go:noinline
func third() string { return "$4" }

func Text() string { return first() + second() + third() }
END
}
# Usage: about NUMBER FUNCTION VERSION
about() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: [\"$2\"]}]" \
    advisory "CVE-2099-000$1" Go example.org/answer 0 "$3"
}

release v1.0.0 a b c
go_daemon -trimpath
release v1.0.1 a b c 'resets int;'
release v1.0.2 A b c 'resets int;'
about 1 first 1.0.2
export TESTS='package answer
import "testing"
func TestSecond(t *testing.T) { if second() == "b" { t.Fail() } }'
release v1.0.3 A B c 'resets int;'
about 2 second 1.0.3
release v1.0.4 A B2 c 'resets int;'
start goserver

exits 3 suture fix goserver --yes --probation 1s --json
states open patched
json '.updates[0].fates["CVE-2099-0001"].why | contains("differs from v1.0.2 in `answer.count`") and contains("--unconfirmed CVE-2099-0001")'
json '.updates[0].ports["CVE-2099-0002"] ==
  {confirmation: {state: "test", why: "answer.TestSecond"}, later_changes: {"v1.0.4": ["answer.second"]}}'
answers aBc

exits 3 suture fix goserver --dry-run --unconfirmed cve-2099-0001
prints 'Next: sudo suture fix goserver --unconfirmed cve-2099-0001'
exits 0 suture fix goserver --yes --probation 1s --unconfirmed cve-2099-0001
prints 'patched CVE-2099-0001 unconfirmed'
answers ABc

# The next patch keeps that port.
release v1.0.5 A B2 C 'resets int;'
about 3 third 1.0.5
exits 0 suture fix goserver --yes --probation 1s --json
json '[.verdicts | sort_by(.id)[] | has("unconfirmed")] == [true, false, false]'
exits 0 suture fix CVE-2099-0003 --dry-run
prints "backport confirmed: the code that the vulnerable functions reach equals the fixed release's"
