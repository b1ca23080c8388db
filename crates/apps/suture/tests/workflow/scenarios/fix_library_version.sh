#!/usr/bin/env bash
# A daemon has compiled in the version of a library whose headers the archive has replaced. `fix` needs no record for that.
. "$(dirname "$0")/../machine.sh"

header() { printf '#define TLS_VERSION_%s\n' 'MAJOR 3' 'MINOR 5' "PATCH $1" "TEXT \"TLS 3.5.$1 of $2\""; }
header 10 December > tls.h
deb libtls-dev 3.5.10 'A release.' tls.h:/usr/include/tls.h
header 7 June > /usr/include/tls.h
eval "plain_$(declare -f c_source)"
c_source() {
  printf '%s\n' '#include <tls.h>' 'const char *banner = "built with " TLS_VERSION_TEXT;'
  plain_c_source "$1" | sed 's/listener, 16/listener, TLS_VERSION_PATCH/'
}
FIELD='Build-Depends: libtls-dev' c_package 1.0-1 vulnerable 'First release.'
FIELD='Build-Depends: libtls-dev' c_package 1.0-1+deb12u1 fixed 'Fix CVE-2099-0001.'
publish release 1.0-1/* libtls-dev_3.5.10_amd64.deb
publish security 1.0-1+deb12u1/*
cache_base_system
dpkg --install 1.0-1/*.deb
start cserver

exits 0 suture fix cserver --yes --probation 1s --verbose
prints 'with the library versions that the program names'
omits 'fetching the record'
answers fixed
