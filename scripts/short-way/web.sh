# lighttpd, whose unit needs root and a low port, with updates that are made for this test.
# shellcheck shell=bash disable=SC2034,SC2154
. scripts/short-way/stock.bash

unit=lighttpd port=80 nodes=2 cve=CVE-2099-0001 parts=(team no_update proposal timing)
publish() { machines publish lighttpd "$1" src/response.c "s|\"  <h1>|&fix$1 |"; }
is_up() { answers "$1" $port 'GET /missing HTTP/1.0\r\n\r\n' 404; }
has_fix() { answers "$1" $port 'GET /missing HTTP/1.0\r\n\r\n' "fix$2"; }

no_update() {
  types ann@office 'suture propose' 0 'No new security update'
  types ann@office 'suture exposure' 0 'No security update is pending'
  publish 1
}

machines make lighttpd
