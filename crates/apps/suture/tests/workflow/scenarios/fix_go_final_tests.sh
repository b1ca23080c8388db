#!/usr/bin/env bash
# Tests are compiled as the program is. One that has admitted a port runs again if another fix leaves the patch.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION LEVEL   `«LEVEL:OLD|NEW»` changes in the release with that level. The new field can't go live.
release() {
  perl -pe "s/«(\d):(.*?)\|(.*?)»/$2 < \$1 ? \$2 : \$3/ge" << 'END' | go_module example.org/answer "$1"
package answer

type calls struct {
	«1:|resets int»
	n int
}

var total *calls

var word = second()

//go:noinline
func (c *calls) add() { c.n++«1:|; c.resets++» }

//go:noinline
func first() string { total.add(); return "«2:a|A»" }

//go:noinline
func second() string { return "«1:b|B»" }

//go:noinline
func third() string { return "«3:c|C»" }

func Text() string {
	if total == nil {
		total = new(calls)
	}
	return first() + word + third()
}
END
}
# Usage: about NUMBER FIXED FUNCTION
about() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: [\"$3\"]}]" \
    advisory "CVE-2099-000$1" Go example.org/answer 0 "$2"
}

release v1.0.0 0
go_daemon -trimpath -buildmode=pie
release v1.0.1 1
tests='package answer
import "testing"
func TestFirst(t *testing.T) { if Text()[:2] != "AB" { t.Fail() } }'
TESTS=$tests release v1.0.2 2
TESTS=${tests/import/import \"debug/elf\"; import}'
func TestThird(t *testing.T) { if file, _ := elf.Open("/proc/self/exe"); file.Type != elf.ET_DYN || third() != "C" { t.Fail() } }' release v1.0.3 3
about 1 1.0.2 first
about 2 1.0.1 second
about 3 1.0.3 third
start goserver

exits 3 suture fix goserver --yes --probation 1s --json
prints 'building with 3 changes'
states open open patched
json '.updates[0].fates["CVE-2099-0001"].why | contains("answer.TestFirst passes on the fixed release and fails on the port")'
json '.updates[0].tests["CVE-2099-0003"] | map([.name, .before.state, .after.state]) == [["answer.TestThird", "failed", "passed"]]'
answers abC
