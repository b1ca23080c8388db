#!/usr/bin/env bash
# One approval covers a live patch and the restart for the rest. Without a window, that restart waits for a person.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 patched
go_library v1.0.2 fixed
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
advisory GO-2099-0002 Go example.org/answer 0 1.0.2
needs_restart GO-2099-0002 example.org/answer 1.0.0
supervised goserver
team
exits 0 suture join "$NODE_TOKEN" --daemon goserver
sed -i "/^preset = \"auto\"/a restart = ['$WORK/bin/respawn']" /etc/suture/agent.toml
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml

exits 3 suture propose goserver --plan plan.toml --json
json '.restarts[0].follows == [.proposals[0].name] and .restarts[0].fates["GO-2099-0002"].state == "restart"'
live=$(jq --raw-output '.proposals[0].name' <<< "$OUT") restart=$(jq --raw-output '.restarts[0].name' <<< "$OUT")
exits 3 suture propose goserver
omits porting
exits 0 by rob suture approve goserver --yes
prints 'CVE-2099-0001: no upstream test was found'
prints 'GO-2099-0002 is closed BY A RESTART'
prints 'passed: new-version, way-back'
prints "suture rollout start $restart"
exits 0 timeout 5m suture rollout watch "$live"
answers patched
same_process
exits 5 suture exposure GO-2099-0002

exits 0 suture rollout start "$restart" --reason 'The window is open.'
exits 0 timeout 5m suture rollout watch "$restart"
answers fixed
eventually exits 0 suture exposure
exits 0 suture rollout rollback "$restart" --reason 'A test.'
eventually answers patched
exits 0 suture rollout rollback "$live" --reason 'A test.'
eventually answers vulnerable

# With a window that is always open, the approval is enough.
echo 'update.window = []' >> plan.toml
is_proposed() { exits 3 suture propose goserver --plan plan.toml --again --json && json '.restarts[0].progress.ready'; }
eventually exits 5 suture exposure GO-2099-0002
eventually is_proposed
exits 0 by rob suture approve goserver --yes
prints 'It runs in the windows of its plan'
exits 0 timeout 5m suture rollout watch "${restart}_2"
answers fixed
