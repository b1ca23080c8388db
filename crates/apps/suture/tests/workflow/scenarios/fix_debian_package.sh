#!/usr/bin/env bash
# `fix` builds the twin of a stripped program from its source package, and applies the security update.
# The install script of its build dependency is not the host's root, and reaches neither keys nor the network.
. "$(dirname "$0")/../machine.sh"

echo 'machine example.org login secret' | tee "$HOME/key" /etc/suture/key > /etc/apt/auth.conf
cat > postinst << END
#!/bin/bash
exec > /report 2>&1
echo "inside, the uid is \$(id -u)"
cat "$HOME/key" /etc/suture/key /etc/apt/auth.conf
env
cat < /dev/tcp/127.0.0.1/7001
# Suture changes these files from outside, and runs this program as root where it is the host's.
ln -sf "$HOME/key" /etc/hosts
ln -sf /bin/false /usr/bin/setpriv
chown daemon /var/log
END
# apt then treats one package as it treats many.
echo 'DPkg::Install::Recursive::Minimum "0";' > /etc/apt/apt.conf.d/many
deb helper 1 'First release.' postinst:/DEBIAN/postinst
FIELD='Build-Depends: helper' c_package 1.0-1 vulnerable 'First release.'
FIELD='Build-Depends: helper' c_package 1.0-1+deb12u1 fixed 'Fix CVE-2099-0001.'
publish release 1.0-1/* helper_1_amd64.deb
publish security 1.0-1+deb12u1/*
cache_base_system
dpkg --install 1.0-1/*.deb
start cserver

exits 3 suture fix cserver --dry-run --json
json '[.updates[].packages[]] == ["cserver"]'
exits 0 env TOKEN=secret suture fix cserver --yes --probation 1s --json
json '[.verdicts[].evidence] == ["applied"]'
answers fixed
root=/var/cache/suture/roots/cserver_1.0-1
exits 0 cat $root/report
prints 'inside, the uid is 0'
prints 'Connection refused'
omits secret
uid=$(stat --format %u $root/report)
exits 2 getent passwd "$uid"
[ "$(stat --format %u $root/var/log "$HOME/key" | xargs)" = "$((uid + 1)) 0" ]
exits 0 suture leave --yes --revert
answers vulnerable
[ -z "$(ls /var/cache/suture)" ]

# The upgrade alone leaves the old program running.
dpkg --install 1.0-1+deb12u1/*.deb
exits 3 suture fix cserver --dry-run
stop
start cserver
answers fixed
exits 0 suture fix cserver --dry-run
