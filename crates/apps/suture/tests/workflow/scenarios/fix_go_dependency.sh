#!/usr/bin/env bash
# The fix of a Go module is a newer dependency. Other releases change nothing, or only the toolchain, and stay open.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION ANSWER
release() {
  local version=$1
  go_module example.org/words "$version" <<< "package words; func Text() string { return \"$2\" }"
  go_module example.org/suffix "$version" <<< "package suffix; const Text = \"\"; func Unused() string { return \"$version\" }"
  go_module example.org/answer "$version" "require example.org/words $version" 'require example.org/suffix v1.0.0' << 'END'
package answer

import ("example.org/suffix"; "example.org/words")

func Text() string { return words.Text() + suffix.Text }
END
}
release v1.0.0 vulnerable
go_daemon -trimpath
release v1.0.1 fixed
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
advisory CVE-2099-0002 Go example.org/suffix 0 1.0.1
go_module example.org/words v1.0.2 'toolchain go1.99.1' <<< 'package words; func Text() string { return "fixed" }; const Version = 2'
advisory CVE-2099-0003 Go example.org/words 0 1.0.2
# With its package, the same change is known to be the fix.
EDIT='.affected[0].ecosystem_specific.imports = [{path: "example.org/suffix"}]' advisory CVE-2099-0004 Go example.org/suffix 0 1.0.1
start goserver

exits 3 suture fix goserver --advisories "$ADVISORIES" --yes --probation 1s --json
states patched open open not-affected
json '.updates[0].fates | .["CVE-2099-0001"].state == "live" and (.["CVE-2099-0002"].why | contains("changes no code"))'
json '.updates[0].fates["CVE-2099-0003"].why | contains("is a build with Go 1.99.1")'
answers fixed

# Without the patch, a preview has the reason of the last build, and the next run tries again.
exits 0 suture fix --undo
exits 3 suture fix goserver --advisories "$ADVISORIES" --dry-run
prints 'CVE-2099-0001 to build'
prints 'CVE-2099-0002 to retry'

# A release that raises many modules is refused before their sources are fetched.
stop
requirements=() source='package answer'
for name in part{1..12}; do
  for version in v1.0.0 v1.0.1; do go_module "example.org/$name" $version <<< "package $name"; done
  rm "proxy/example.org/$name/@v/v1.0.1.zip"
  requirements+=("require example.org/$name v1.0.0") source+=$'\n'"import _ \"example.org/$name\""
done
source+=$'\n''func Text() string { return "old" }'
go_module example.org/answer v1.1.0 "${requirements[@]}" <<< "$source"
go_module example.org/answer v1.1.1 "${requirements[@]/v1.0.0/v1.0.1}" <<< "$source"
go_module example.org/goserver v1.1.0 'require example.org/answer v1.1.0' "${requirements[@]}" < modules/example.org/goserver@v1.0.0/source.go
GOBIN=$WORK/bin go install example.org/goserver@v1.1.0
rm "$ADVISORIES"/CVE-2099-000[23].json
advisory CVE-2099-0001 Go example.org/answer 0 1.1.1
start goserver
exits 3 suture fix goserver --advisories "$ADVISORIES" --yes --json
json '.updates[0].fates["CVE-2099-0001"].why | contains("changes more than 12 modules")'
