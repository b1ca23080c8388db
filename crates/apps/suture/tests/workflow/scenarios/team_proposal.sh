#!/usr/bin/env bash
# One person proposes the update of a crate, a second approves it, and the rollout patches the node.
. "$(dirname "$0")/../machine.sh"

rust_library 1.0.0 vulnerable
rust_daemon
rust_library 1.0.1 fixed
advisory CVE-2099-0001 crates.io answer 0.0.0-0 1.0.1
start rustserver
rehearsal_copy rustserver
team
exits 0 suture join "$NODE_TOKEN" --daemon rustserver --json
json '[.daemons[].name] == ["rustserver"]'

# The gates of the default plan would need more measurements from before the patch.
cat > plan.toml << 'END'
version = 1
[[stage]]
count = 1
soak = "1s"
[[stage]]
percent = 100
soak = "0s"
END
rehearsal rustserver "$(which rustserver)" "$(which rustserver)"
exits 3 without bwrap -- suture propose --plan plan.toml --risk none
prints 'sudo apt-get install bubblewrap'
exits 0 suture propose --plan plan.toml --risk 'Clients may depend on the old answer.'
case=$(dirname "$(find "$HOME" -name case.toml)")
exits 0 suture case show "${case##*/}" --cases "${case%/*}"
prints CVE-2099-0001
grep 'read delta' "$case/timeline.jsonl"
exits 5 suture exposure CVE-2099-0001
omits "rustserver $COPY"
# A second `propose` keeps the scan of the patched program.
exits 0 suture propose
exits 0 by rob suture approve rustserver --dry-run
prints 'the consensus class is unknown for rustserver'
prints '; verified by a probe'
prints 'as-fixed'
exits 5 suture approve rustserver --yes --reason 'The daemon has no peers.'
answers vulnerable

exits 0 by rob suture approve rustserver --yes --reason 'The daemon has no peers.' --json
json '.outcome == "approved"'
exits 0 timeout 5m suture rollout watch "$(jq --raw-output .name <<< "$OUT")"
answers fixed
rehearsal_copy rustserver
eventually exits 0 suture exposure
exits 0 suture exposure
prints '1 verified by a probe'
exits 0 suture ps --outdated --pid "$PID" --json
json '[.verdicts[].evidence] == ["verified"]'
rm /var/lib/suture/sources/rustserver.rehearsal.toml
exits 0 nsenter --target "$COPY" --net bash -c 'cat < /dev/tcp/127.0.0.1/7001'
prints vulnerable
exits 0 suture revert --all
prints "the fleet's agent will apply the patch again"
eventually answers fixed

# A later advisory with the same fixed version gets a proposal of its own, which finds its fix in the running patch.
advisory RUSTSEC-2099-0002 crates.io answer 0.0.0-0 1.0.1
exits 0 suture builder --once --json
json '[.proposals[].name | endswith("_2")] == [true]'
# The unpatched copies of its rehearsal were no daemons of the node.
exits 0 suture exposure RUSTSEC-2099-0002

# The version that the patch has brought in gets an advisory too.
advisory CVE-2099-0003 crates.io answer 1.0.1
eventually exits 3 suture propose CVE-2099-0003 --dry-run

# A node that leaves keeps its patch, and no longer counts as protected. When it joins again, the rollout takes the patch over.
exits 0 suture leave --yes
prints 'CVE-2099-0001'
prints "rustserver ($PID)"
answers fixed
exits 0 suture rollout status rustserver-answer-1.0.1 --json
json '.patched == 0'
exits 0 suture join "$NODE_TOKEN" --daemon rustserver
patched() { exits 0 suture rollout status CVE-2099-0001 --json && json '.patched == 1'; }
eventually patched
exits 0 suture rollout rollback rustserver
eventually answers vulnerable
