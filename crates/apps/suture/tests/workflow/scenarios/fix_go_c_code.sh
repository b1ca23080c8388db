#!/usr/bin/env bash
# A fix that changes C code is refused, and no further build is needed to tell it from the other fixes.
. "$(dirname "$0")/../machine.sh"

export CGO_ENABLED=1
names=(a b c d)
# Usage: release NAME VERSION ANSWER
release() {
  local head='' answer="\"$3\""
  [ "$1" != c ] || head="// const char *text(void) { return $answer; }"$'\nimport "C"' answer='C.GoString(C.text())'
  printf '%s\n' "package $1" "$head" '//go:noinline' "func Text() string { return $answer }" | go_module "example.org/$1" "$2"
}
for name in "${names[@]}"; do release "$name" v1.0.0 "$name"; done
go_module example.org/answer v1.0.0 "$(printf 'require example.org/%s v1.0.0\n' "${names[@]}")" << END
package answer
$(printf 'import "example.org/%s"\n' "${names[@]}")
func Text() string { return a.Text() + b.Text() + c.Text() + d.Text() }
END
go_daemon -trimpath
for number in 0 1 2 3; do
  release "${names[number]}" v1.0.1 "${names[number]^}"
  advisory "CVE-2099-000$((number + 1))" Go "example.org/${names[number]}" 0 1.0.1
done
start goserver
answers abcd

exits 3 suture fix goserver --yes --probation 1s --json
states patched patched open patched
json '.updates[0].fates["CVE-2099-0003"].why | contains("the C code of a package has changed")'
[ "$(grep -c 'building with [0-9]' <<< "$ERRORS")" = 2 ]
answers ABcD
