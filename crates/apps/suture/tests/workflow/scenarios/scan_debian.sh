#!/usr/bin/env bash
# A packaged daemon is clean only if it is up to date and restarted. No missing or damaged input makes it look so.
. "$(dirname "$0")/../machine.sh"

c_daemon old vulnerable
c_daemon new fixed
deb served 1.0-1 'First release.' old:/usr/sbin/served
deb served 1.0-2 'Fix CVE-2099-0001.' new:/usr/sbin/served
publish release served_1.0-1_amd64.deb
dpkg --install served_1.0-1_amd64.deb
start served
release=Debian:$(cut -d . -f 1 /etc/debian_version)
advisory DEBIAN-CVE-2099-0003 "$release" served 0
exits 0 suture fix served --dry-run --json
json '[.verdicts[].state] == ["deferred"]'
exits 3 suture fix CVE-2099-0003 --dry-run

publish security served_1.0-2_amd64.deb
printf 'Package: served\nPin: version 1.0-2\nPin-Priority: -1\n' > /etc/apt/preferences.d/hold
# The changelog doesn't name this one.
advisory DEBIAN-CVE-2099-0002 "$release" served 0 1.0-2
LANGUAGE=de exits 3 suture fix served --dry-run --json
json '[.verdicts[] | select(.state == "open") | .id] == ["CVE-2099-0001", "CVE-2099-0002"]'
rm "$ADVISORIES"/*

dpkg --install served_1.0-2_amd64.deb
exits 3 suture fix served --dry-run --verbose
prints 'restart the process'
exits 0 suture ps --outdated --pid "$PID" --json
json '[.verdicts[] | [.id, .state]] == [["CVE-2099-0001", "open"]]'

RANDOM=1
for input in /var/lib/dpkg/{status,info/served.{list,md5sums}} /var/log/dpkg.log /usr/sbin/served /usr/lib/os-release \
  /etc/apt/sources.list.d/*.list "$ARCHIVE"/pool/security/* "$ARCHIVE"/dists/*-security/{Release,main/binary-amd64/Packages}; do
  echo "without $input, and with a part of it"
  mv "$input" saved
  rm -rf /var/lib/apt/lists
  exits '[13]' suture fix "$PID" --dry-run
  head -c $((RANDOM % $(wc -c < saved))) saved > "$input"
  rm -rf /var/lib/apt/lists
  exits '[13]' suture fix "$PID" --dry-run
  mv saved "$input"
done

stop
start served
exits 0 suture fix served --dry-run

# A vulnerability without a CVE counts beside one that has it.
deb served 1.0-3 $'Fix a write (GCVE-9-2099-1, CVE-2099-0004).\n  * Fix a state (GCVE-9-2099-2).' old:/usr/sbin/served
publish security served_1.0-3_amd64.deb
exits 3 suture fix served --dry-run --json
json '[.verdicts[].id] == ["CVE-2099-0004", "GCVE-9-2099-2"]'
