#!/usr/bin/env bash
# A Go release that was built in a checkout elsewhere gets its version, a patch and a restart from the published modules.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 fixed
source=$(sed 's/answer.Text()+/answer.Text()+suffix+/; s/^func main/var suffix string\n&/' modules/example.org/goserver@v1.0.0/source.go)
# Usage: server VERSION COMMENT_LINES   The releases differ in the lines of their functions.
server() { go_module example.org/goserver "$1" 'require example.org/answer v1.0.0' <<< "$(seq -f '// %g' "$2")"$'\n'"$source"; }
server v1.1.0 1
server v1.2.0 2
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
advisory CVE-2099-0002 Go example.org/goserver 0 1.1.0

# Usage: release BUILD_ARGUMENT...   Builds v1.1.0 with the library in a directory, and deletes the checkout.
release() {
  cp -r "$WORK/modules/example.org/goserver@v1.1.0" checkout
  cp -r "$WORK/modules/example.org/answer@v1.0.0" checkout/answer
  go mod edit -C checkout -replace example.org/answer=./answer
  go build -C checkout -mod=mod -o "$WORK/bin/goserver" "$@"
  rm -r checkout
}

release -trimpath -ldflags='-s -w -X main.suffix=!'
supervised goserver
GOFLAGS=-tags=mine exits 0 suture fix goserver --yes --probation 1s --json
json '[.verdicts[] | [.id, .state, .doubt]] == [["CVE-2099-0001", "patched", null]] and .gaps == []'
json '[.versions[] | [.module, .versions[]]] == [["example.org/answer", "v1.0.0"], ["example.org/goserver", "v1.1.0"]]'
answers 'fixed!'
exits 0 suture fix --undo
answers 'vulnerable!'

# The new build has the value that -trimpath has hidden.
needs_restart CVE-2099-0001 example.org/answer 1.0.0
exits 0 suture fix goserver --yes --restart-with respawn --probation 1s --json
json '[.restarts[].state] == ["done"]'
answers 'fixed!'
rm "$RECIPES"/*
stop "$(< /run/daemon.pid)"

# Two releases have the same lines, and only one of them is vulnerable. A packager's repository gives no version either.
server v1.1.1 1
# A mirror lists only the releases that it has cached.
sed -i /v1.1.0/d proxy/example.org/goserver/@v/list
advisory CVE-2099-0002 Go example.org/goserver 0 1.1.1
commit recipe <<< 'A recipe.'
cd upstream || exit
release -buildvcs=true -ldflags='-X main.suffix=?'
cd "$WORK" || exit
start goserver
exits 3 suture fix goserver --dry-run --json
json '[.verdicts[].id] == ["CVE-2099-0001"] and (.gaps[0].reason | contains("v1.1.0, v1.1.1 alike"))'
json 'all(.restarts[]; .state != "offered")'
jq --raw-output '.gaps[0].remedy | scan("`([^`]*)`")[] | sub("VERSION"; "1.1.0")' <<< "$OUT" > /etc/suture/scan.toml
exits 3 suture fix goserver --yes --probation 1s --json
states patched open
answers 'fixed?'
