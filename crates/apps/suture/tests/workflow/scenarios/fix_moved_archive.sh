#!/usr/bin/env bash
# The archive no longer has the header with which a daemon was built. `fix` fetches the record and the old header itself.
. "$(dirname "$0")/../machine.sh"

for version in 1 2; do
  echo "#define BACKLOG ${version}000" > backlog.h
  deb libbacklog-dev $version 'A release.' backlog.h:/usr/include/backlog.h
done
echo '#define BACKLOG 1000' > /usr/include/backlog.h
eval "plain_$(declare -f c_source)"
c_source() { echo '#include <backlog.h>' && plain_c_source "$1" | sed 's/listener, 16/listener, BACKLOG/'; }
FIELD='Build-Depends: libbacklog-dev' c_package 1.0-1 vulnerable 'First release.'
FIELD='Build-Depends: libbacklog-dev' c_package 1.0-1+deb12u1 fixed 'Fix CVE-2099-0001.'
publish release 1.0-1/* libbacklog-dev_2_amd64.deb
publish security 1.0-1+deb12u1/*
cache_base_system
dpkg --install 1.0-1/*.deb
start cserver
fix=(suture fix cserver --yes --probation 1s --again --verbose)

exits 3 "${fix[@]}"
prints "the record of the build can't be fetched from $SUTURE_BUILDINFO_URL/c/cserver/cserver_1.0-1_amd64.buildinfo"

install -D -m 644 /dev/stdin records/c/cserver/cserver_1.0-1_amd64.buildinfo << END
Source: cserver
Architecture: amd64
Version: 1.0-1
Build-Date: Wed, 03 Jul 2024 12:00:00 +0200
Installed-Build-Depends:
 libbacklog-dev (= 1)
END
exits 3 env SUTURE_SNAPSHOT_URL=http://127.0.0.1:7002 "${fix[@]}"
prints "the old build dependencies can't be fetched from http://127.0.0.1:7002"
prints libbacklog-dev=1

snapshot=snapshots/debian/20240703T100000Z
mkdir -p $snapshot/dists/unstable/main/binary-amd64
cp libbacklog-dev_1_amd64.deb $snapshot
index=main/binary-amd64/Packages
env -C $snapshot dpkg-scanpackages . > $snapshot/dists/unstable/$index
gpg --quiet --batch --passphrase '' --quick-generate-key archive@example.org ed25519
(
  cd $snapshot/dists/unstable || exit
  printf '%s\n' 'Suite: unstable' 'Codename: sid' 'Date: Wed, 03 Jul 2024 08:00:00 UTC' 'Valid-Until: Wed, 10 Jul 2024 08:00:00 UTC' \
    'Architectures: amd64' 'Components: main' 'SHA256:' " $(sha256sum < $index | cut -c -64) $(wc -c < $index) $index" |
    gpg --clearsign > InRelease
)
# A snapshot counts only with a key that the machine trusts.
exits 3 "${fix[@]}"
prints 'differs from a new build'
prints 'is not signed'
answers vulnerable

gpg --export archive@example.org | install -D -m 644 /dev/stdin /etc/apt/trusted.gpg.d/archive.gpg
exits 0 "${fix[@]}"
answers fixed
