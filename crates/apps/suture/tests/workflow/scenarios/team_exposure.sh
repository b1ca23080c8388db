#!/usr/bin/env bash
# Exposure follows a daemon that starts after `join`, a later advisory, an acceptance, and a restart of the server.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_daemon
advisory CVE-2099-0001 Go example.org/answer 0
EDIT='.affected[0].ecosystem_specific.imports = [{path: "example.org/answer/unused"}]' \
  advisory CVE-2099-0002 Go example.org/answer 0
sleep infinity &
team
exits 0 suture join "$NODE_TOKEN" --daemon sleep
exits 0 suture builder --once
exits 0 suture exposure

start goserver
eventually exits 1 suture exposure
exits 3 suture builder --once
exits 5 suture exposure CVE-2099-0001
prints "can't be patched until it is added"
exits 0 suture exposure CVE-2099-0002
prints 'Not affected'

EDIT='.database_specific.severity = "CRITICAL" | .aliases = ["GO-2099-0003"]' advisory CVE-2099-0003 Go example.org/answer 0
exits 3 suture builder --once
exits 5 suture exposure --json
json '[.vulnerabilities[] | select(.exposed == 1) | .id] == ["CVE-2099-0003", "CVE-2099-0001"]'

stop "$(< /run/suture-server.pid)"
PORT=7443 start /usr/local/bin/suture server
eventually exits 5 suture exposure go-2099-0003

cat > /etc/suture/scan.toml << END
[[accept]]
subject = "CVE-2099-0003"
reason = "The port is not reachable."
until = 2099-01-01
END
eventually exits 0 suture exposure CVE-2099-0003
exits 5 suture exposure
prints 'Accepted - CVE-2099-0003'
