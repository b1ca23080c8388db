# nats-server, with updates that are made for this test.
# shellcheck shell=bash disable=SC2034,SC2154
. scripts/short-way/stock.bash

unit=nats-server port=4222 nodes=4 cve=CVE-2099-0001 parts=(machine team proposal next_update)
publish() { machines publish nats-server "$1" server/parser.go "s|Unknown Protocol Operation|& fix$1|"; }
is_up() { answers "$1" $port '?\r\n' INFO; }
has_fix() { answers "$1" $port '?\r\n' "fix$2"; }

machines make nats-server
publish 1
