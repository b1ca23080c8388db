#!/usr/bin/env bash
# A release also raises a dependency that can't go live. Only fixes that are shown not to need it are patched.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION ANSWER [FIELD]
release() {
  go_module example.org/counter "$1" << END
package counter

type Counts struct {
	${3:-}
	Calls int
}

var Total = new(Counts)
var Shown any = Total

func Add() { Total.Calls++${3:+; Total.Resets++} }
END
  install -D /dev/stdin "modules/example.org/answer@$1/text.go" << END
package answer

import "example.org/counter"

func Text() string { counter.Add(); println(counter.Shown); return word() }
END
  code "$2" | go_module example.org/answer "$1" "require example.org/counter $1"
}
code() { printf 'package answer\n\n//go:noinline\nfunc word() string { return "%s" }\n\n// Gap.\n\nfunc Absent() string { return "%s" }\n' "$1" "${2:-$1}"; }
# Usage: about NUMBER SYMBOLS [EDIT]
about() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: $2}] | ${3:-.}" \
    advisory "CVE-2099-000$1" Go example.org/answer 0 1.0.1
}
announced() { echo ".aliases = [\"$1\"] | .references = [{url: \"https://github.com/example/answer/security/advisories/$1\"}]"; }

release v1.0.0 old
go_daemon -trimpath
release v1.0.1 new 'Resets int'
code old | commit source.go
code old new | commit source.go 'First half of GHSA-2222-2222-2222, and a test of GHSA-3333-3333-3333 (#5)'
code new | commit source.go 'Second half of GHSA-2222-2222-2222'
git -C upstream tag v1.0.1
git -C upstream config uploadpack.allowFilter true
git config --system "url.file://$WORK/upstream.insteadOf" https://github.com/example/answer
about 1 '["word"]'
about 2 '["word"]' "$(announced GHSA-2222-2222-2222)"
about 3 '["Text"]' "$(announced GHSA-3333-3333-3333)"
about 4 '["Text"]'
about 5 '["Text", "Absent"]' '.references = [{type: "FIX", url: "https://github.com/example/answer/pull/5"}]'
start goserver

exits 3 suture fix goserver --yes --probation 1s --json
states patched patched open open open
answers new
