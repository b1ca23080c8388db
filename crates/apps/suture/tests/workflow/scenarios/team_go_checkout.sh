#!/usr/bin/env bash
# A reviewer reproduces the patch of a Go release from a checkout, and the rollout and its rollback reach the process.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 fixed
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
cp -r modules/example.org/goserver@v1.0.0 checkout
go build -C checkout -mod=mod -trimpath -ldflags='-s -w' -o "$WORK/bin/goserver"
rm -r checkout
start goserver
team
exits 0 suture join "$NODE_TOKEN" --daemon goserver

exits 0 suture propose goserver --risk 'The answer changes.' --json
rollout=$(jq --raw-output '.proposals[0].name' <<< "$OUT")
exits 0 by rob suture approve goserver --yes --reason 'It changes one text.'
eventually answers fixed

exits 0 suture rollout rollback "$rollout" --reason 'A test.'
eventually answers vulnerable
