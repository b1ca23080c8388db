#!/usr/bin/env bash
# A host of each family with three current daemons has no vulnerability and no gap. The daemons are named, because the
# imitated databases lack the shell of this script.
. "$(dirname "$0")/../machine.sh"

names=(cache proxy store)
for name in "${names[@]}"; do static_daemon "$name" "$name"; done

# Usage: is_clean ECOSYSTEM VERSION   Runs the installed daemons, for each of which this version has fixed a vulnerability.
is_clean() {
  local pids=() port=7001
  for name in "${names[@]}"; do
    osv "CVE-2099-$port" "$1" "$name" 0 "$2" > "$ADVISORIES/$name.json"
    "/usr/sbin/$name" $port &
    pids+=($!)
    disown
    eventually bash -c ": < /dev/tcp/127.0.0.1/$((port++))"
  done
  for name in "${names[@]}"; do
    exits 0 suture fix "$name" --dry-run --advisories "$ADVISORIES" --json
    json '.verdicts == [] and .gaps == []'
  done
  # A later fix shows that the advisories were read.
  osv CVE-2099-0001 "$1" store 0 "${2/1.0/1.1}" > "$ADVISORIES/store.json"
  exits 3 suture fix store --dry-run --advisories "$ADVISORIES"
  for pid in "${pids[@]}"; do stop "$pid"; done
}

export CODENAME=noble
os_release ubuntu 24.04 noble
for name in "${names[@]}"; do deb "$name" 1.0-1 'First release.' "$name:/usr/sbin/$name"; done
dpkg --install ./*.deb
publish release ./*.deb
publish security
is_clean Ubuntu:24.04:LTS 1.0-1

rpm_machine almalinux 9.6
for name in "${names[@]}"; do rpm_package "$name" 1.0-1.el9 "$name:/usr/sbin/$name"; done
rpm --upgrade ./*.rpm
rpm_publish ./*.rpm
is_clean AlmaLinux:9 1:1.0-1.el9

rm -r /usr/bin/{rpm,dnf}* /var/lib/rpm/*
os_release alpine 3.20.3
mkdir -p /lib/apk/db
for name in "${names[@]}"; do
  printf '%s\n' "P:$name" V:1.0-r1 "o:$name" c:1a2b F:usr/sbin "R:$name" "Z:Q1$(openssl sha1 -binary "$name" | base64)" ''
done > /lib/apk/db/installed
is_clean Alpine:v3.20 1.0-r1
