#!/usr/bin/env bash
# The tests of several releases share one program. Each keeps its own code, and a failing startup harms no other test.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION FIRST LAST TEST_CODE
release() {
  TESTS="package answer
import \"testing\"
$4" go_module example.org/answer "$1" << END
package answer

//go:noinline
func first() string { return "$2" }

//go:noinline
func last() string { return "$3" }

func Text() string { return first() + " " + last() }
END
}
# Usage: expecting FUNCTION
expecting() { echo "func TestText(t *testing.T) { if $1() != \"new\" || t.Name() != \"TestText\" { t.Fail() } }"; }

release v1.0.0 old old ''
go_daemon -trimpath
release v1.0.1 new old "$(expecting first)"
release v1.0.2 new new "$(expecting last)"'
var table = build()
func build() int { panic("at startup") }
func TestTable(t *testing.T) { t.Log(table) }'
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
advisory CVE-2099-0002 Go example.org/answer 0 1.0.2
start goserver

SUTURE_LOG=suture_builder::test_build=debug exits 0 suture fix goserver --yes --probation 1s --json
answers 'new new'
json '.updates[0].tests | map_values(map([.name, .before.state, .after.state] | join(" "))) == {
  "CVE-2099-0001": ["answer.TestText failed passed"],
  "CVE-2099-0002": ["answer.TestTable failed failed", "answer.TestText failed passed"]}'
