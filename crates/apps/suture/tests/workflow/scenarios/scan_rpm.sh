#!/usr/bin/env bash
# A daemon from an RPM package is clean only if errata or advisories cover it, and it is up to date and restarted.
. "$(dirname "$0")/../machine.sh"

rpm_machine almalinux 9.6
static_daemon old vulnerable
static_daemon new fixed
rpm_package served 1.0-1.el9 old:/usr/sbin/served
rpm_package served 1.0-1.el9_6.1 new:/usr/sbin/served
rpm --upgrade served*-1.el9.x86_64.rpm
start served
rpm_publish served*.rpm
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
prints 'there are no advisories for AlmaLinux:9'
prints 'dnf has no errata for it'

ERRATA=$(erratum ALSA-2099:1 served 1.0-1.el9_6.1 CVE-2099-0001) rpm_publish served*.rpm
echo 'exclude=served*' >> /etc/yum.repos.d/baseos.repo
exits 3 suture fix served --advisories "$ADVISORIES" --dry-run --json
json '[.verdicts[] | [.id, .severity, .fixed_in]] == [["CVE-2099-0001", "high", "1:1.0-1.el9_6.1"]] and .gaps == []'
json '.updates[0].fates["CVE-2099-0001"].why | contains("live patches of RPM packages")'
prints 'sudo dnf upgrade served'
omits apt-get
sed -i /exclude/d /etc/yum.repos.d/baseos.repo
exits 0 suture ps --outdated --advisories "$ADVISORIES" --pid "$PID" --json
json '.processes[0].outdated[0] | .waiting == "1:1.0-1.el9_6.1" and .security'
exits 3 suture build --pid "$PID" --to candidate
prints "can't build live patches of RPM packages"

dnf --quiet --assumeyes upgrade served
exits 3 suture fix served --advisories "$ADVISORIES" --dry-run --json
json '.verdicts[0] | .component.version == "1:1.0-1.el9" and (.next | contains("the fix is installed"))'
stop
start served
exits 0 suture fix served --advisories "$ADVISORIES" --dry-run

# The distribution's advisories don't cover a vendor's package of the same name.
stop
VENDOR=Example rpm_package served 2.0-1 new:/usr/sbin/served
VENDOR=Example rpm_package served 2.0-2 old:/usr/sbin/served
rpm --upgrade served*-2.0-1.*.rpm
start served
advisory CVE-2099-0003 AlmaLinux:9 served 0 1:3.0-1.el9
rpm_publish served*-2.0-*.rpm
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
prints 'its vendor has an update'
stop
rpm --upgrade --oldpackage served*el9_6.1*.rpm
start served
rm "$ADVISORIES"/*

# Amazon Linux has only errata.
mv "$REPOSITORY" unreachable
os_release amzn 2023
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
prints '`dnf makecache` has failed'
rm /usr/bin/dnf
EDIT='.related = ["CVE-2099-0002"]' advisory ALSA-2099:2 AlmaLinux:9 served 0 1:1.0-2.el9
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
os_release almalinux 9.6
exits 3 suture fix CVE-2099-0002 --advisories "$ADVISORIES" --dry-run --json
json '.verdicts[0].next == "install served 1:1.0-2.el9 or later, and restart the process"'
advisory ALSA-2099:2 AlmaLinux:9 served 0 1:1.0-1.el9_6.1
exits 0 suture fix served --advisories "$ADVISORIES" --dry-run
os_release fedora 44
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
prints "doesn't know this distribution or release"

os_release almalinux 9.6
stop
cp old /usr/sbin/served
start served
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
prints "doesn't match RPM's digest"
truncate --size 5000 /var/lib/rpm/rpmdb.sqlite
exits 1 suture fix served --advisories "$ADVISORIES" --dry-run
prints "package database: it can't be read"
