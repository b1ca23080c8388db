#!/usr/bin/env bash
# One release has three fixes and a change that can't go live. A pull request and two recipes bring the fixes in, one after the other.
. "$(dirname "$0")/../machine.sh"

# Usage: code FIRST SECOND KEPT [FIELD]
code() {
  cat << END
package answer

type counts struct {
	${4:-}
	calls int
}

var total, kept = new(counts), ""

//go:noinline
func first(all *counts) string { all.calls++; return "$1" }

//go:noinline
func second() string { return "$2" }

//go:noinline
func load() { kept = "$3" }

func Text() string {
	if kept == "" {
		load()
	}
	return first(total) + gap + second() + gap + kept + Version[5:]
}

var gap, Version = "", "unreleased"
END
}
code old old old | go_module example.org/answer v1.0.0
# The program records neither of these values.
go_daemon -trimpath -ldflags "-s -w -X 'example.org/answer.gap= ' -X example.org/answer.Version=1.0.0"
code new new new 'resets int' | go_module example.org/answer v1.0.1
code old old old | commit answer/source.go
code new old old | commit answer/source.go 'Fix the first answer (#7)'
git -C upstream tag v1.0.1
git -C upstream config uploadpack.allowFilter true
git config --system "url.file://$WORK/upstream.insteadOf" https://github.com/example/answer
EDIT='.references = [{type: "FIX", url: "https://github.com/example/answer/pull/7"}] |
  .affected[0].ecosystem_specific.imports = [{path: "example.org/answer", symbols: ["first"]}]' advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
# No release has this commit.
code new odd old | commit answer/source.go
linked_advisory CVE-2099-0002 Go example.org/answer 0 1.0.1
for id in 3 4; do advisory CVE-2099-000$id Go example.org/answer 0 1.0.1; done
start goserver
answers 'old old old'

exits 3 suture fix goserver --yes --probation 1s --json
states patched open open open
answers 'new old old'

mkdir -p "$RECIPES"
cp /var/cache/suture/drafts/cve-2099-0002* "$RECIPES/second.toml"
exits 3 suture fix goserver --dry-run --json
json '.unchecked | tostring | contains("it is a draft") and contains("answer.kept")'
sed -i '/^missing/d; s/""/"A test."/; s/source.go/&:14/; s/$/\r/' "$RECIPES/second.toml"
recipe CVE-2099-0003 example.org/answer 1.0.0 << 'END'
hook = "reload"
take = [{ releases = "1.0.0..1.0.1", files = ["source.go:17"] }]
edit = [{ file = "source.go", after = 'func reload() error { kept = "new"; return nil }' }]
END
recipe CVE-2099-0004 example.org/answer 1.0.0..1.0.1 <<< 'not_affected = "It needs a setting of a later version."'
exits '[01]' suture fix goserver --yes --probation 1s --json
states patched patched patched not-affected
answers 'new new new'
exits 0 suture fix --undo --yes
answers 'old old new'
