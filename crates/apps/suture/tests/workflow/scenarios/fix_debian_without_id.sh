#!/usr/bin/env bash
# A packaged program without a build-id is patched only if its twin has the same digest.
. "$(dirname "$0")/../machine.sh"

cache_base_system
# Usage: install_release VERSION   Publishes it with an update, and starts it.
install_release() {
  c_package "$1-1" vulnerable 'A release.'
  c_package "$1-1+deb12u1" fixed 'Fix CVE-2099-0001.'
  publish release "$1-1"/*
  publish security "$1-1+deb12u1"/*
  dpkg --install "$1-1"/*.deb
  start cserver
}

LINK=-Wl,--build-id=none install_release 1.0
exits 0 suture fix cserver --yes --probation 1s
answers fixed
stop
start cserver
eventually answers fixed
exits 0 suture fix --undo --yes
answers vulnerable
stop

# The twin keeps an empty section, which moves the exported marker `_edata`.
eval "$(declare -f c_source | sed '1s/c_source/plain_source/')"
c_source() { plain_source "$1" && echo 'char unaligned = 1; long aligned;'; }
LINK='-Wl,--build-id=none -rdynamic' install_release 2.0
exits 3 suture fix cserver --yes --probation 1s
prints 'has no build-id, and its rebuild differs slightly'
answers vulnerable
