#!/usr/bin/env bash
# A link only says where to look: the release decides what a fix is. A corrected advisory or recipe makes a patch stale.
. "$(dirname "$0")/../machine.sh"

# Usage: code WORD... [FIELD]   Five functions answer with one word each. A new field keeps a release from going live.
code() {
  local name
  printf '%s\n' 'package answer' "type counts struct{ ${6:-} calls int }" 'var total = new(counts)' \
    '//go:noinline' "func count(all *counts) { all.calls++${6:+; all.resets++} }" \
    'func Text() string { count(total); return read() + write() + outer() + drafted() + unnamed() }' \
    'func outer() string { return inner() }'
  for name in read write inner drafted unnamed; do
    printf '\n//go:noinline\nfunc %s() string { return "%s" }\n' $name "$1"
    shift
  done
}
# Usage: about NUMBER SYMBOLS
about() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/answer\", symbols: $2}] |
    .references = [{type: \"FIX\", url: \"https://example.org/upstream/commit/$(git -C upstream rev-parse HEAD)\"}]" \
    advisory "CVE-2099-000$1" Go example.org/answer 0 1.0.1
}

code a b c d e | commit source.go
go_module example.org/answer v1.0.0 < upstream/source.go
go_daemon -trimpath
git -C upstream config uploadpack.allowFilter true
# This commit is on no branch that is released.
git -C upstream checkout --quiet -b draft
code a b c X e | commit source.go
about 3 '["drafted"]'
git -C upstream checkout --quiet main
code A b c d e | commit source.go 'Half of a fix'
about 1 '["read", "write"]'
about 2 '["outer"]'
code A b c d E | commit source.go 'A change for an advisory that names no function'
linked_advisory CVE-2099-0004 Go example.org/answer 0 1.0.1
code A B C D E 'resets int;' | commit source.go
git -C upstream tag v1.0.1
go_module example.org/answer v1.0.1 < upstream/source.go
start goserver

exits 3 suture fix goserver --yes --probation 1s --json
states patched patched patched open
json '.updates[0].fates["CVE-2099-0004"].why | contains("the port differs from v1.0.1") and contains("`answer.count`")'
answers ABCDe

# Usage: word WORD
word() { recipe CVE-2099-0003 example.org/answer 1.0.0 <<< "edit = [{ file = 'source.go', find = ['\"d\"'], replace = '\"$1\"' }]"; }
word x
exits 3 suture fix goserver --yes --probation 1s
answers ABCxe
word D
# The new link also changes the field, so the next patch has one fix less.
about 2 '["outer", "unnamed"]'
exits 3 suture fix goserver --dry-run --json
json '[.verdicts | sort_by(.id)[] | .stale // .state] == ["patched", "advisory", "recipe", "open"]'
exits 3 suture fix goserver --yes --probation 1s --json
states patched open patched open
answers ABcDe

exits 3 suture fix CVE-2099-0001 --dry-run
prints 'component example.org/answer v1.0.0, fixed in 1.0.1'
prints 'functions read, write'
omits CVE-2099-0002
rm "$ADVISORIES"/CVE-2099-000[14].json
exits 3 suture fix goserver --dry-run
prints 'No advisory lists CVE-2099-0001 any more'
