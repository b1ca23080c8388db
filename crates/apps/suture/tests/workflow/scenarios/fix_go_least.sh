#!/usr/bin/env bash
# If no larger port can go live, a test confirms the release's changes near the vulnerable functions. None of those may be missing.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION LEVEL   `«LEVEL:OLD|NEW»` changes in the release with that level. No new field can go live.
release() {
  perl -pe "s/«(\d):(.*?)\|(.*?)»/$2 < \$1 ? \$2 : \$3/ge" << 'END' | go_module example.org/answer "$1"
package answer

«1:import "unicode/utf8"|»

«1:func Width(text string) int { return utf8.RuneCountInString(text) }|»

type counter interface{ add() }

type calls struct{ «1:|resets int; »n int }

type bytes struct{ «2:|resets int; »n int }

type drops struct{ «2:|resets int; »n int }

type limits struct{ most int }

var all = struct {
	calls *calls
	bytes counter
	drops *drops
}{}

var limit = newLimits()

func newLimits() *limits { return &limits{most: «2:9|5»} }

//go:noinline
func (c *calls) add() { c.n++«1:|; c.resets++» }

//go:noinline
func (b *bytes) add() { b.n++«2:|; b.resets++» }

//go:noinline
func (d *drops) drop() { d.n++«2:|; d.resets++» }

//go:noinline
func spell(«1:|prefix, »word string) string { return «1:|prefix + »word }

//go:noinline
func first(c *calls) string { c.add(); return spell(«1:|"", »"«2:a|A»") }

//go:noinline
func second(d *drops) string { d.drop(); return "«2:b|B»" }

//go:noinline
func third(l *limits) string { return "«2:c|C»"[:l.most/l.most] }

«1:|func Sample() *calls { return new(calls) }»

func Text() string {
	if all.calls == nil {
		all.calls, all.bytes, all.drops = new(calls), new(bytes), new(drops)
	}
	all.bytes.add()
	return first(all.calls) + second(all.drops) + third(limit)
}
END
}
# Usage: about NUMBER FUNCTION
about() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: [\"$2\"]}]" \
    advisory "CVE-2099-000$1" Go example.org/answer 0 1.0.2
}

release v1.0.0 0
go_daemon -trimpath
release v1.0.1 1
TESTS='package answer
import "testing"
func TestFirst(t *testing.T) { if first(Sample()) != "A" { t.Fail() } }
func TestSecond(t *testing.T) { if second(new(drops)) != "B" { t.Fail() } }
func TestThird(t *testing.T) { if third(limit) != "C" { t.Fail() } }' release v1.0.2 2
about 1 first
about 2 second
about 3 third
start goserver
answers abc

exits 3 suture fix goserver --yes --probation 1s --json
states patched open open
json '.updates[0].ports["CVE-2099-0001"].confirmation == {state: "test", why: "answer.TestFirst"}'
answers Abc
