#!/usr/bin/env bash
# Upstream's tests run before and after the port. A refusal is remembered, and a failed download is not.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION FIRST LAST [CODE]
release() {
  go_module example.org/answer "$1" << END
package answer

//go:noinline
func first() string { return "$2" }

func Text() string { return first() + " " + last() }

//go:noinline
func last() string { return "$3" }
${4:-}
END
}
TESTS='package answer

import (
	"os"
	"testing"

	"example.org/unpublished"
)

func TestUnrelated(t *testing.T) { unpublished.Fail(os.Args) }
'
release v1.0.0 old old
TESTS='' go_daemon -trimpath
TESTS+='
func expect(t *testing.T, got, wanted string) {
	if got != wanted {
		panic(got)
	}
}

func TestFirst(t *testing.T) { expect(t, first(), "new") }

func TestAdded(t *testing.T) { expect(t, added, "") }

func TestSandbox(t *testing.T) {
	if _, err := os.Stat("'$WORK'"); err != nil {
		t.Skip()
	}
}
'
release v1.0.1 new old 'const added = ""'
TESTS+='
func TestLast(t *testing.T) { expect(t, last(), "old") }'
release v1.0.2 new broken 'const added = ""'
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
advisory CVE-2099-0002 Go example.org/answer 0 1.0.2
start goserver

mv proxy/example.org/answer/@v/v1.0.2.zip .
exits 3 suture fix goserver --yes --probation 1s --json
states patched open
json '.updates[0].tests["CVE-2099-0001"] | map([.name, .before.state, .after.state] | join(" ")) ==
  ["answer.TestAdded passed passed", "answer.TestFirst failed passed", "answer.TestSandbox not-run not-run"]'
prints "answer.TestAdded passed before and after the port, which is no evidence"
answers 'new old'

mv v1.0.2.zip proxy/example.org/answer/@v
exits 3 suture fix goserver --yes --probation 1s --verbose
prints 'answer.TestLast passes before the port and fails after it'
prints 'has 1 draft'
answers 'new old'

exits 3 suture fix goserver --yes
prints 'open CVE-2099-0002'
prints 'answer.TestLast passes before'
omits porting
exits 3 suture fix goserver --dry-run --again
prints 'CVE-2099-0002 to retry'
recipe CVE-2099-0002 example.org/answer 1.0.0 <<< 'edit = [{ file = "source.go", after = "// A test." }]'
exits 3 suture fix goserver --dry-run
prints 'CVE-2099-0002 to retry'
