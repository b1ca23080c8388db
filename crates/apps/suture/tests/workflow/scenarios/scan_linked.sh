#!/usr/bin/env bash
# A Debian package doesn't answer for the Go toolchain and the libraries that it has linked statically.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 old
go_daemon -trimpath
go=$(go env GOVERSION)
mv bin/goserver packaged
FIELD="Built-Using: golang-go (= ${go#go}-2), golang-example-answer (= 1:1.0.0-1)"$'\nStatic-Built-Using: rust-example (= 0.1-1)' \
  deb goserver 1.0-1 'First release.' packaged:/usr/sbin/goserver
publish release goserver_1.0-1_amd64.deb
dpkg --install goserver_1.0-1_amd64.deb
start goserver

advisory CVE-2099-0009 Go example.org/other 0 1.0.1
exits 1 suture fix goserver --dry-run
prints 'it has linked other packages statically'

release=Debian:$(cut -d . -f 1 /etc/debian_version)
advisory CVE-2099-0001 Go stdlib 0 1.99.0
advisory CVE-2099-0002 Go stdlib 0 1.99.0
advisory DEBIAN-CVE-2099-0002 "$release" golang-go 0 "${go#go}-2"
advisory DEBIAN-CVE-2099-0003 "$release" golang-example-answer 0 1:1.0.0-2
advisory DEBIAN-CVE-2099-0004 "$release" rust-example 0
advisory DEBIAN-CVE-2099-0005 "$release" rust-example 0 0.1-1
exits 3 suture fix goserver --dry-run --json
states open not-affected deferred deferred
json '.gaps == []'
