#!/usr/bin/env bash
# A package of Ubuntu is patched live, from the security pocket and then from one of Ubuntu Pro.
. "$(dirname "$0")/../machine.sh"

export CODENAME=noble
os_release ubuntu 24.04 noble
c_package 1.0-1 vulnerable 'First release.'
c_package 1.0-1ubuntu0.1 fixed 'SECURITY UPDATE: CVE-2099-0001.'
c_package 1.0-1ubuntu0.1+esm1 extended 'SECURITY UPDATE: CVE-2099-0002.'
publish release 1.0-1/*
publish security 1.0-1ubuntu0.1/*
cache_base_system
dpkg --install 1.0-1/*.deb
advisory UBUNTU-CVE-2099-0001 Ubuntu:24.04:LTS cserver 0 1.0-1ubuntu0.1
start cserver

exits 0 suture fix cserver --advisories "$ADVISORIES" --yes --probation 1s --json
states patched
answers fixed

advisory UBUNTU-CVE-2099-0002 Ubuntu:Pro:24.04:LTS cserver 0 1.0-1ubuntu0.1+esm1
publish apps-security 1.0-1ubuntu0.1+esm1/*
exits 0 suture fix cserver --advisories "$ADVISORIES" --yes --probation 1s --json
states patched patched
answers extended
exits 0 suture fix --undo --yes
answers vulnerable
