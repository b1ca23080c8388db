#!/usr/bin/env bash
# The builder proposes fixes for a program with unpublished source, a reviewer reproduces them, and a second patch replaces the first.
# One release has two fixes, of which one needs a new field. It also spells the empty interface in another way.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION WORD FIELD MARK
release() {
  # The backport of the last release must leave out its number.
  install -D -m 644 /dev/stdin "modules/example.org/answer@$1/version.go" <<< $'package answer\n'"const version = \"$1\""
  go_module example.org/answer "$1" << END
package answer

type Gate struct {
	name string
	${3:+$3 string}
}

func (g *Gate) Value() $([ -z "$3" ] && echo 'interface{}' || echo any) { return g }

var Main = &Gate{name: "gate"}

//go:noinline
func (g *Gate) word() string { return "$2" }

//go:noinline
func (g *Gate) label() string { return g.name${3:+ + g.$3} }

//go:noinline
func mark() string { return "$4" }

//go:noinline
func Text() string { return Main.word() + " " + Main.label() + mark() }
END
}
# Usage: located ID FIXED SYMBOL
located() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: [\"Text\", \"$3\"]}]" \
    advisory "$1" Go example.org/answer 0 "$2"
}
release v1.0.0 vulnerable '' '?'
# `Text` also reaches the fix that stays open, so only tests can confirm the others.
TESTS='package answer
import "testing"
func TestWord(t *testing.T) { if Main.word() != "fixed" { t.Fail() } }'
release v1.0.1 fixed realm '?'
TESTS+='
func TestMark(t *testing.T) { if mark() != "!" { t.Fail() } }'
release v1.0.2 fixed realm '!'
located CVE-2099-0001 1.0.1 Gate.word
located CVE-2099-0002 1.0.1 Gate.label
TESTS='' go_daemon -trimpath
cp -r modules/example.org/goserver@v1.0.0 checkout
go mod edit -C checkout -module example.org/private
go build -C checkout -mod=mod -trimpath -ldflags='-s -w' -o "$WORK/bin/goserver"
rm -r checkout
start goserver
team
exits 0 suture join "$NODE_TOKEN" --daemon goserver

exits '[03]' suture builder --once --json
json '.proposals[0].closed == ["CVE-2099-0001"]'
prints 'only the packages that the fixes need are rebuilt'
first=$(jq --raw-output '.proposals[0].name' <<< "$OUT")
exits 0 by rob suture approve goserver --yes --reason 'It changes one text.'
eventually answers 'fixed gate?'
exits 0 suture rollout rollback "$first" --reason 'A test.'
eventually answers 'vulnerable gate?'
eventually exits 0 suture leave --yes

exits 3 suture fix goserver --yes --probation 1s --json
states patched open
located CVE-2099-0003 1.0.2 mark
exits 3 suture fix goserver --yes --probation 1s --json
states patched open patched
answers 'fixed gate!'
exits 0 suture fix --undo
answers 'vulnerable gate?'
