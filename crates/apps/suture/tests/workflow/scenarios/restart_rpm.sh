#!/usr/bin/env bash
# dnf installs the update of an RPM package with its sibling, if it removes nothing and there is a way back.
. "$(dirname "$0")/../machine.sh"

rpm_machine amzn 2023
export VENDOR='Amazon Linux'
static_daemon old vulnerable
static_daemon new fixed
rpm_package cserver 1.0-1.amzn2023 old:/usr/bin/cserver
TAGS='Obsoletes: legacy-data' rpm_package cserver 1.1-1.amzn2023_1 new:/usr/bin/cserver
rpm_package legacy 1-1 old:/usr/bin/legacy
rpm --upgrade cserver*-1.0-*.rpm legacy-data-*.rpm
ERRATA=$(erratum ALAS2023-2099-1 cserver 1.1-1.amzn2023_1 CVE-2099-0001) rpm_publish cserver*-1.1-*.rpm
supervised cserver
installed() { [ "$(rpm --query --queryformat '%{VERSION} ' cserver cserver-data)" = "$1 $1 " ]; }

exits 3 suture fix cserver --advisories "$ADVISORIES" --yes --restart-with respawn
prints 'for a rollback'
cp cserver*-1.0-*.rpm /var/lib/suture/sources
exits 3 suture fix cserver --advisories "$ADVISORIES" --yes --restart-with respawn
prints 'would also remove legacy-data'
same_process

rpm --erase legacy-data
rehearsal cserver cserver
exits 0 suture fix cserver --advisories "$ADVISORIES" --yes --restart-with respawn --probation 1s
omits "can't be rehearsed"
answers fixed
installed 1.1
exits 0 suture fix --undo --restart
answers vulnerable
installed 1.0

# An interrupted transaction leaves both versions in the database.
rm /var/lib/suture/sources/*.toml
exits 0 suture fix cserver --advisories "$ADVISORIES" --yes --restart-with respawn --probation 1s
rpm --install --force --justdb cserver*-1.0-*.rpm
exits 0 suture fix --undo --restart
answers vulnerable
installed 1.0
