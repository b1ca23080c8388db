#!/usr/bin/env bash
# A team proposes, approves and rolls out the update of an RPM package, and takes it back.
. "$(dirname "$0")/../machine.sh"

rpm_machine almalinux 9.6
export VENDOR=AlmaLinux
static_daemon old vulnerable
static_daemon new fixed
rpm_package cserver 1.0-1.el9 old:/usr/bin/cserver
rpm_package cserver 1.0-2.el9 new:/usr/bin/cserver
rpm --upgrade cserver*-1.0-1.*.rpm
ERRATA=$(erratum ALSA-2099:1 cserver 1.0-2.el9 CVE-2099-0001) rpm_publish cserver*.rpm
supervised cserver
rehearsal cserver cserver
team
exits 0 suture join "$NODE_TOKEN" --daemon cserver
sed -i "/^preset = \"auto\"/a restart = ['$WORK/bin/respawn']" /etc/suture/agent.toml
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml

exits 3 suture propose cserver --plan plan.toml --json
json '.restarts[0].fates["CVE-2099-0001"].state == "restart"'
restart=$(jq --raw-output '.restarts[0].name' <<< "$OUT")
exits 5 suture exposure CVE-2099-0001
exits 0 by rob suture approve cserver --yes --reason 'The daemon has no peers.'
exits 0 suture rollout start "$restart" --reason 'The window is open.'
exits 0 timeout 5m suture rollout watch "$restart"
answers fixed
[ "$(rpm --query --queryformat '%{RELEASE}' cserver)" = 2.el9 ]
# The new build has not been scanned yet.
is_unscanned() { exits 1 suture exposure CVE-2099-0001 && prints 'the last scan did not cover it'; }
eventually is_unscanned
exits 0 suture propose cserver
exits 0 suture exposure CVE-2099-0001
exits 0 suture rollout rollback "$restart" --reason 'A test.'
eventually answers vulnerable
[ "$(rpm --query --queryformat '%{RELEASE}' cserver)" = 1.el9 ]
