#!/usr/bin/env bash
# Ubuntu's changelogs are links and end early, and some of its fixes are only in Ubuntu Pro.
. "$(dirname "$0")/../machine.sh"

export CODENAME=noble
os_release ubuntu 24.04 noble
static_daemon old vulnerable
deb served 1.0-1 'First release.' old:/usr/sbin/served
dpkg --install served_1.0-1_amd64.deb
publish release served_1.0-1_amd64.deb
rm /etc/apt/sources.list.d/security.list
publish apps-security
start served
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
prints 'add the suite `noble-security`'
publish security
exits 0 suture fix served --advisories "$ADVISORIES" --dry-run
advisory UBUNTU-CVE-2099-0002 Ubuntu:Pro:24.04:LTS served 0 1.0-1ubuntu0.1~esm1
exits 3 suture fix served --advisories "$ADVISORIES" --dry-run --json
json '.verdicts[0] | .id == "CVE-2099-0002" and (.next | contains("Ubuntu Pro"))'
json '.updates[0].packages == [] and .gaps == []'
rm "$ADVISORIES"/*

deb served-common 1.0-1ubuntu0.2 'Partially fix CVE-2099-0001.'
mkdir -p linked/{DEBIAN,usr/share/doc/served}
dpkg-deb --field served_1.0-1_amd64.deb | sed 's/^Version: .*/Version: 1.0-1ubuntu0.2/' > linked/DEBIAN/control
ln -s ../served-common/changelog.Debian.gz linked/usr/share/doc/served
dpkg-deb -Znone --build linked . > /dev/null
publish security served*ubuntu0.2_amd64.deb
exits 3 suture fix served --advisories "$ADVISORIES" --dry-run --json
json '.updates[0].holes | keys == ["CVE-2099-0001"]'
json '.gaps | length == 2 and any(.reason | contains("reach back")) and any(.reason | contains("CVE-2099-0001 partial"))'

export CODENAME=later
os_release ubuntu 40.04 later
rm -r "$ARCHIVE/pool" /etc/apt/sources.list.d/*
publish release served_1.0-1_amd64.deb
publish security
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run --json
json '[.gaps[].subject] == ["later"]'
