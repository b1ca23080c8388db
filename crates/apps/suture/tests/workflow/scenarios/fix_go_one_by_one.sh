#!/usr/bin/env bash
# Each fix of a Go module is decided by itself: a refused release blocks neither an earlier fix nor a later one.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION FIRST LAST [FIELD]
release() {
  go_module example.org/answer "$1" 'require example.org/sizes v1.0.0' << END
package answer

import "example.org/sizes"

type counts struct{ ${4:-} calls int }

var total = new(counts)

//go:noinline
func count(all *counts) { all.calls += sizes.Step()${4:+; all.${4%% *}++} }

//go:noinline
func first() string { return "$2" }

func Text() string { count(total); return first() + " " + last() }

//go:noinline
func last() string { return "$3" }
END
}
# Usage: located NUMBER MODULE FIXED FUNCTION
located() {
  EDIT=".affected[0].ecosystem_specific.imports = [{path: \"example.org/$2\", symbols: [\"$4\"]}]" \
    advisory "CVE-2099-000$1" Go "example.org/$2" 0 "$3"
}

go_module example.org/sizes v1.0.0 <<< 'package sizes; func Step() int { return 1 }; func Limit() int { return 9 }'
release v1.0.0 old old
go_daemon -trimpath
release v1.0.1 new old
release v1.0.2 new old 'resets int;'
release v1.0.3 new new 'resets int;'
release v1.0.4 new new 'errors int;'
located 1 answer 1.0.1 first
located 2 answer 1.0.2 count
located 3 answer 1.0.3 last
# This advisory names a release that doesn't touch its function.
located 4 answer 1.0.3 count
advisory CVE-2099-0005 Go example.org/answer 0 1.0.4
# The compiler has folded that module into its caller.
located 6 sizes 1.0.1 Limit
start goserver

exits 3 suture fix goserver --yes --probation 1s --json
states patched open patched open open not-affected
json '.updates[0].fates | (.["CVE-2099-0002"].why | contains("resets")) and (.["CVE-2099-0005"].why | contains("conflicts"))'
answers 'new new'

# The patch has the changes of 1.0.3, and none of 1.0.2.
advisory CVE-2099-0007 Go example.org/answer 1.0.2
advisory CVE-2099-0008 Go example.org/answer 1.0.3
exits 3 suture fix goserver --dry-run --json
states patched open patched open open not-affected open
json 'all(.verdicts[]; .id != "CVE-2099-0007")'

# The fix in 1.0.3 turns out to be incomplete.
located 3 answer 1.0.4 last
exits 3 suture fix goserver --dry-run --json
states patched open open open open not-affected open
