#!/usr/bin/env bash
# The builder proposes the fix for a new advisory. One approval starts its rollout.
. "$(dirname "$0")/../machine.sh"

rust_library 1.0.0 vulnerable
rust_daemon
rust_library 1.0.1 fixed
advisory CVE-2099-0002 crates.io unused 0.0.0-0 1.0.1
start rustserver
team
exits 0 suture join "$NODE_TOKEN" --daemon rustserver

# Nothing has been scanned yet.
exits 1 suture exposure
exits 0 suture builder --once
exits 0 suture exposure

advisory CVE-2099-0001 crates.io answer 0.0.0-0 1.0.1
exits 0 suture builder --once
exits 5 suture exposure
prints CVE-2099-0001
exits 0 suture approve --json
json '.proposals | length == 1'
answers vulnerable

exits 0 suture approve rustserver --yes --reason 'The daemon has no peers.'
eventually answers fixed
eventually exits 0 suture exposure CVE-2099-0001
