#!/usr/bin/env bash
# A vendor's Go program for aarch64 gets the build for its restart, with the value that -trimpath has hidden.
# Nothing here can run it, so the test asks for the build as `fix` does. scripts/try-aarch64 restarts such a program.
. "$(dirname "$0")/../machine.sh"

export GOARCH=arm64
go_library v1.0.0 vulnerable
GOBIN='' go_daemon -trimpath
go_library v1.0.1 fixed
source=$(sed 's/answer.Text()+/answer.Text()+suffix+/; s/^func main/var suffix string\n&/' modules/example.org/goserver@v1.0.0/source.go)
go_module example.org/goserver v1.1.0 'require example.org/answer v1.0.0' <<< "$source"

# Usage: request SED_SCRIPT   Builds v1.1.0 in a checkout with that change, and writes the request for its update.
request() {
  cp -r modules/example.org/goserver@v1.1.0 checkout
  sed -i "$1" checkout/source.go
  go build -C checkout -mod=mod -trimpath -ldflags='-s -w -X main.suffix=stamped' -o "$WORK/goserver"
  rm -r checkout
  build=$(go tool buildid goserver | tr -d '\n' | tail -c 20 | basenc --base16 | tr A-F a-f)
  jq --null-input --arg work "$WORK" --arg build "$build" '{
    subject: {Release: {
      files: [{path: "/goserver", $build, copy: "\($work)/goserver",
        changes: [[{ecosystem: "go", name: "example.org/answer", version: "v1.0.0"}, "v1.0.1"]]}],
      beside: [], is_local: true, cache: "\($work)/cache", output: "\($work)/full.update"}},
    comparison: {choices: {data: [], types: [], ignore_symbol: [], classes: [], values: []}, bases: []},
    if_changed: true, is_staged: false}' > request.json
}

request ''
GOARCH='' exits 0 suture --json build-request request.json
json '.Release.Written[0] | .linked.arch == "arm64" and any(.components[]; [.name, .version] == ["example.org/answer", "v1.0.1"])'
[ "$(grep --text --only-matching stamped full.update | wc -l)" = 2 ]

# A new build would lose the vendor's own change.
request 's/listener, 16/listener, 32/'
GOARCH='' exits 2 suture --json build-request request.json
prints 'the function `main.main` differs'
