#!/usr/bin/env bash
# An update changes a jar and a file of settings. The jar is patched, and the fix in the settings stays open.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION WORD CHANGE
release() {
  java_library 1.0.0 "$2"
  echo "admin=$2" > answer.conf
  deb libanswer-java "$1" "$3" answer-1.0.0.jar:/usr/share/java/answer.jar answer.conf:/usr/share/answer.conf
}
release 1.0-1 vulnerable 'First release.'
release 1.0-1+deb12u1 fixed 'Fix CVE-2099-0001.'
# The archive has dropped the installed version.
publish security libanswer-java_1.0-1+deb12u1_amd64.deb
dpkg --install libanswer-java_1.0-1_amd64.deb
java_daemon
start_java -cp "$WORK/server-1.0.0.jar:/usr/share/java/answer.jar" Server

exits 3 suture fix java --advisories "$ADVISORIES" --yes --probation 1s --json
json '.updates[0].fates["CVE-2099-0001"].why | contains("changes usr/share/answer.conf, which")'
answers fixed
exits 3 suture fix java --advisories "$ADVISORIES" --dry-run
