#!/usr/bin/env bash
# A container is judged by its own distribution, whatever its host runs.
. "$(dirname "$0")/../machine.sh"

static_daemon served vulnerable

# Usage: judged ECOSYSTEM FIXED INSTALLED   Runs the daemon in $ROOT, and scans it with each state of the advisories.
judged() {
  local scan=(suture fix served --dry-run --json --advisories "$ADVISORIES")
  install -D served "$ROOT/usr/sbin/served"
  start chroot "$ROOT" /usr/sbin/served
  exits 1 "${scan[@]}"
  json '[.gaps[].reason | startswith("there are no advisories for")] == [true]'
  osv CVE-2099-0001 "$1" serve 0 "$2" > "$ADVISORIES/advisory.json"
  exits 3 "${scan[@]}"
  json '.gaps == [] and (.updates[0].holes | has("CVE-2099-0001")) and (.verdicts[0].next | startswith("deploy an image"))'
  omits apt-get
  osv CVE-2099-0001 "$1" serve 0 "$3" > "$ADVISORIES/advisory.json"
  exits 0 "${scan[@]}"
  rm "$ADVISORIES"/*
  stop
}

ROOT=$WORK/apk
mkdir -p "$ROOT/lib/apk/db"
printf '%s\n' P:served V:1.0-r9 o:serve c:1a2b F:usr/sbin R:served "Z:Q1$(openssl sha1 -binary served | base64)" > "$ROOT/lib/apk/db/installed"
os_release alpine 3.20.3
judged Alpine:v3.20 1.0-r10 1.0-r9
os_release wolfi 20230201
EDIT='.affected += [.affected[0] | .package.ecosystem = "Chainguard"]' judged Wolfi 1.0_p1-r0 1.0_rc1-r11

ROOT=$WORK/distroless
mkdir -p "$ROOT/var/lib/dpkg/status.d"
printf '%s\n' 'Package: served' 'Source: serve' 'Version: 1.0-1' "Maintainer: $MAINTAINER" > "$ROOT/var/lib/dpkg/status.d/served"
md5sum served | sed 's|served|usr/sbin/&|' > "$ROOT/var/lib/dpkg/status.d/served.md5sums"
os_release debian 11
judged Debian:11 1.0-1+deb11u1 1.0-1

# Advisories of another release cover nothing, and those of this release don't cover a package that may be a vendor's.
start chroot "$ROOT" /usr/sbin/served
advisory CVE-2099-0001 Debian:13 serve 0 1.0-2
exits 1 suture fix served --dry-run --advisories "$ADVISORIES"
prints 'there are no advisories for Debian:11'
advisory CVE-2099-0002 Debian:11 other 0 1.0-2
exits 1 suture fix served --dry-run --advisories "$ADVISORIES"
prints 'neither its record nor an advisory shows'
rm "$ADVISORIES"/*
stop

ROOT=$WORK/rhel
VENDOR='Red Hat, Inc.' rpm_package serve 1.0-1.el8 served:/usr/sbin/served
rpm --dbpath "$ROOT/usr/lib/sysimage/rpm" --justdb --install serve*.rpm
os_release rhel 10.0
judged 'Red Hat:enterprise_linux:10.0' 1:1.0-2.el8 1:1.0-1.el8

# RHEL 8 keeps the same headers in Berkeley DB. libdb writes that file here, and rpm confirms that it is a database.
mkdir -p "$ROOT/var/lib/rpm"
python3 -c 'import sqlite3, sys; [print(row[0].hex()) for row in sqlite3.connect(sys.argv[1]).execute("SELECT blob FROM Packages")]' \
  "$ROOT/usr/lib/sysimage/rpm/rpmdb.sqlite" |
  perl -MDB_File -nle 'BEGIN { tie %packages, "DB_File", shift or die } $packages{pack "V", $.} = pack "H*", $_; $packages{pack "V", 0} = pack "V", $.' \
    "$ROOT/var/lib/rpm/Packages"
rm -r "$ROOT/usr/lib/sysimage"
rpm --dbpath "$ROOT/var/lib/rpm" --define '_db_backend bdb_ro' --query --all | grep --count serve | grep -x 2
os_release rhel 8.10
judged 'Red Hat:enterprise_linux:8::baseos' 1:1.0-2.el8 1:1.0-1.el8
