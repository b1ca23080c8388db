#!/usr/bin/env bash
# A new upstream release of a package is installed together with its sibling, and only if there is a way back.
. "$(dirname "$0")/../machine.sh"

release() {
  c_daemon cserver "$2"
  FIELD="Depends: cserver-data (= $1)" deb cserver "$1" "$3" cserver:/usr/bin/cserver
  FIELD='Source: cserver' deb cserver-data "$1" "$3"
}
release 1.0-1 vulnerable 'First release.'
release 1.1-1 fixed 'Fix CVE-2099-0001.'
dpkg --install cserver*_1.0-1_amd64.deb
publish security cserver*_1.1-1_amd64.deb
rm -f /usr/bin/dpkg-repack
supervised cserver
rehearsal cserver cserver

exits 3 suture fix cserver --yes --restart-with respawn
prints 'for a rollback'
same_process

cp cserver*_1.0-1_amd64.deb /var/lib/suture/sources
# The new version ends during its probation, which begins when it has stayed up for two seconds.
has_settled() { answers fixed && (($(ps -o etimes= -p "$(< /run/daemon.pid)") > 5)); }
(eventually has_settled && stop "$(< /run/daemon.pid)") &
exits 3 suture fix cserver --yes --restart-with respawn --probation 5m
prints 'It was rolled back'
answers vulnerable

exits 0 suture fix cserver --yes --restart-with respawn --probation 1s
omits "can't be rehearsed"
answers fixed
exits 0 suture fix --undo --restart
answers vulnerable
[ "$(dpkg-query --show --showformat '${Version}' cserver-data)" = 1.0-1 ]
