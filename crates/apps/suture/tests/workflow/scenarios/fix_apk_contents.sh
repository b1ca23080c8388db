#!/usr/bin/env bash
# The Go program and the jar of an apk package are patched from upstream's releases.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 old
go_library v1.0.1 fixed
go_daemon
mv bin/goserver /usr/sbin
maven_release 1.0.0 <<< 'public class Answer { public static String text() { return "old"; } }'
maven_release 1.0.1 <<< 'public class Answer { public static String text() { return "fixed"; } }'
java_daemon
cp answer-1.0.0.jar /usr/share/java/answer.jar
rm -r /usr/bin/{apt,dpkg,rpm,dnf}* /var/lib/dpkg/status
os_release alpine 3.20.3
mkdir -p /lib/apk/db
for file in /usr/sbin/goserver /usr/share/java/answer.jar; do
  name=$(basename "$file" .jar)
  printf '%s\n' "P:$name" V:1.0.0-r1 "o:$name" c:1a2b "F:$(dirname "${file#/}")" "R:${file##*/}" "Z:Q1$(openssl sha1 -binary "$file" | base64)" ''
done > /lib/apk/db/installed

start goserver
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
advisory ALPINE-1 Alpine:v3.20 other 0 1.0-r1
exits 0 suture fix goserver --advisories "$ADVISORIES" --yes --probation 1s --json
states patched
answers fixed
stop

start_java -cp "$WORK/server-1.0.0.jar:/usr/share/java/answer.jar" Server
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.1
EDIT='.upstream = ["CVE-2099-0002"]' advisory ALPINE-2 Alpine:v3.20 answer 0 1.0.0-r2
# The JVM itself belongs to no apk package.
exits 1 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched
answers fixed
