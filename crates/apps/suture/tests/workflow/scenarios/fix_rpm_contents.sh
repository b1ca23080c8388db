#!/usr/bin/env bash
# An RPM package decides which vulnerabilities its Go program or jar has, and they are patched from upstream's releases.
. "$(dirname "$0")/../machine.sh"

rpm_machine rocky 9.6
rm /usr/bin/dnf
export VENDOR='Rocky Enterprise Software Foundation'
go_library v1.0.0 old
go_library v1.0.1 fixed
go_daemon
cp bin/goserver packaged
rm bin/goserver
CHANGE='Fix CVE-2099-0003' rpm_package goserver 1.0.0-2.el9 packaged:/usr/sbin/goserver
rpm --upgrade goserver*.rpm
start goserver
for number in 1 2 3; do advisory "CVE-2099-000$number" Go example.org/answer 0 1.0.1; done
EDIT='.upstream = ["CVE-2099-0002"]' advisory RLSA-2099:1 'Rocky Linux:9' goserver 0 1:1.0.0-2.el9
exits 3 without bwrap -- suture fix goserver --advisories "$ADVISORIES" --yes --json
states open not-affected not-affected
prints 'PATH has no bwrap; install bubblewrap'
exits 0 suture fix goserver --advisories "$ADVISORIES" --yes --probation 1s
answers fixed
stop

maven_release 1.0.0 <<< 'public class Answer { public static String text() { return "old"; } }'
maven_release 1.0.1 <<< 'public class Answer { public static String text() { return "fixed"; } }'
java_daemon
rpm_package answer 1.0.0-1.el9 answer-1.0.0.jar:/usr/share/java/answer.jar
rpm --upgrade answer*.rpm
start_java -cp "$WORK/server-1.0.0.jar:/usr/share/java/answer.jar" Server
for number in 4 5; do advisory "CVE-2099-000$number" Maven org.example:answer 0 1.0.1; done
EDIT='.upstream = ["CVE-2099-0004"]' advisory RLSA-2099:2 'Rocky Linux:9' answer 0 1:1.0.0-2.el9
# The JVM itself belongs to no RPM package.
exits 1 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
json '[.verdicts[] | [.id, .state]] == [["CVE-2099-0004", "patched"]]'
answers fixed
