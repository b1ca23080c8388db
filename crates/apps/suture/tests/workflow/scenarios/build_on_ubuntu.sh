#!/usr/bin/env bash
# A package is built as on Ubuntu 26.04: with apt 3, pockets that share a codename, and no capabilities for bubblewrap's children.
. "$(dirname "$0")/../machine.sh"

limit_bwrap profile restricted
# Since 2.9.28, apt tells dpkg the directory of its status file.
cat > /etc/apt/apt.conf.d/admindir << END
DPkg::Options { "--admindir"; "/var/cache/suture/roots/cserver_1.0-1.apt/var/lib/dpkg"; };
END

# The install script and the build both run this.
cat > confined << END
#!/bin/bash
set -ex
grep -q '^Seccomp:.2' /proc/self/status
grep -q '^NoNewPrivs:.1' /proc/self/status
[ "\$(perl -e 'syscall 250, 0, -3, 0; print \$! + 0')" = 38 ]
[ ! -e "$HOME/key" ]
[ ! -w /proc/sys/kernel/core_pattern ]
[ "\$(readlink /proc/self/ns/{net,pid,ipc,uts} | grep -cF "$(readlink /proc/self/ns/{net,pid,ipc,uts})")" = 0 ]
grep -q '^ *0 *2147287040 ' /proc/self/uid_map || { [ "\$(id -u)" = 65530 ] && grep -q '^CapEff:.0*$' /proc/self/status; }
END
touch "$HOME/key"
printf '#!/bin/sh\necho the first error >&2; exit 1\n' > failing
for limit in 1 2; do echo "#define LIMIT $limit" > limit$limit.h; done
deb helper 1 'First release.' confined:/DEBIAN/postinst confined:/usr/bin/confined limit1.h:/usr/include/limit.h
deb helper 2 'An update.' limit2.h:/usr/include/limit.h
cp limit1.h /usr/include/limit.h
c_source() { printf '%s\n' '#include <limit.h>' 'int main(void) { return LIMIT; }'; }
RULES='[ ! -e /usr/bin/confined ] || confined' FIELD='Build-Depends: helper' c_package 1.0-1 vulnerable 'First release.'
publish updates helper_2_amd64.deb
sed -i "s/^Codename: .*/Codename: $CODENAME/" "$ARCHIVE/dists/$CODENAME-updates/Release"
cache_base_system
dpkg --install 1.0-1/*.deb
build=(suture build --installed /usr/bin/cserver --prepare --cache /var/cache/suture)

mv helper_1_amd64.deb good.deb
deb helper 1 'First release.' failing:/DEBIAN/postinst
publish release 1.0-1/* helper_1_amd64.deb
exits 1 "${build[@]}"
prints 'the first error'
log=/var/cache/suture/roots/cserver_1.0-1.install.log
prints $log
grep -q 'Unpacking helper (1)' $log

mv good.deb helper_1_amd64.deb
publish release helper_1_amd64.deb
exits 0 in_pod "${build[@]}"
grep -q '^+ grep -q .^CapEff' /var/cache/suture/roots/cserver_1.0-1.log
