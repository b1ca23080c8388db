#!/usr/bin/env bash
# A process keeps the versions of the files that it has loaded, whatever dpkg installs later.
. "$(dirname "$0")/../machine.sh"

cc -shared -o libsame.so -x c - <<< 'int same;'
for version in 1 2 3; do
  c_daemon "served$version" "$version"
  cc -shared -Wl,--build-id=none -o libserved.so -x c - <<< "int version = $version;"
  deb served "1.0-$version" "Fix CVE-2099-000$version." "served$version:/usr/bin/served" \
    libserved.so:/usr/lib/libserved.so libsame.so:/usr/lib/libsame.so
done
publish security served_1.0-3_amd64.deb
dpkg --install served_1.0-1_amd64.deb
start env LD_PRELOAD=/usr/lib/libserved.so:/usr/lib/libsame.so served
dpkg --install served_1.0-2_amd64.deb
dpkg --install served_1.0-3_amd64.deb
identified '([file("served", "libserved.so", "libsame.so") | versions[], .replaced_by] ==
  ["served 1.0-1", "1.0-3", "served 1.0-1", "1.0-3", "served 1.0-3", null]) and gaps == []'
exits 3 suture fix --dry-run served
prints CVE-2099-0002

rm /var/log/dpkg.log
identified 'gaps == ["/usr/bin/served", "/usr/lib/libserved.so"]'
stop

# An old file that was copied back is not of the installed version.
cp served1 /usr/bin/served
start served
identified '(file("served") | versions) == [] and gaps == ["/usr/bin/served"]'
