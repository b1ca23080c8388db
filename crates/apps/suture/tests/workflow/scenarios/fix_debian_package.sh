#!/usr/bin/env bash
# `fix` builds the twin of a stripped program from its source package, and applies the security update.
. "$(dirname "$0")/../machine.sh"

c_package 1.0-1 vulnerable 'First release.'
c_package 1.0-1+deb12u1 fixed 'Fix CVE-2099-0001.'
publish release 1.0-1/*
publish security 1.0-1+deb12u1/*
cache_base_system
dpkg --install 1.0-1/*.deb
start cserver

exits 3 suture fix cserver --dry-run --json
json '[.updates[].packages[]] == ["cserver"]'
exits 0 suture fix cserver --yes --probation 1s --json
json '[.verdicts[].evidence] == ["applied"]'
answers fixed
exits 0 suture fix --undo --yes
answers vulnerable

# The upgrade alone leaves the old program running.
dpkg --install 1.0-1+deb12u1/*.deb
exits 3 suture fix cserver --dry-run
stop
start cserver
answers fixed
exits 0 suture fix cserver --dry-run
