#!/usr/bin/env bash
# `fix` patches a jar from a Debian package in a running JVM.
. "$(dirname "$0")/../machine.sh"

java_library 1.0.0 vulnerable
deb libanswer-java 1.0-1 'First release.' answer-1.0.0.jar:/usr/share/java/answer.jar
java_library 1.0.0 fixed
deb libanswer-java 1.0-1+deb12u1 'Fix CVE-2099-0001.' answer-1.0.0.jar:/usr/share/java/answer.jar
publish release libanswer-java_1.0-1_amd64.deb
publish security libanswer-java_1.0-1+deb12u1_amd64.deb
dpkg --install libanswer-java_1.0-1_amd64.deb
advisory CVE-2099-0002 Maven org.example:unused 0 1.0.1
java_daemon
start_java -cp "$WORK/server-1.0.0.jar:/usr/share/java/answer.jar" Server
answers vulnerable

exits 3 suture fix java --dry-run --json
json '[.updates[].packages[]] == ["libanswer-java"]'
command="java -cp $WORK/server-1.0.0.jar:/usr/share/java/answer.jar Server"
SAFE=never rehearsal libanswer-java "$command" "$WORK/server-1.0.0.jar"
exits 3 suture fix java --yes --probation 1s
prints 'hole-closed'
answers vulnerable
rehearsal libanswer-java "$command" "$WORK/server-1.0.0.jar"
exits 0 suture fix java --yes --probation 1s
prints 'patched CVE-2099-0001 urgency high verified'
# Without the fixed build, the changed answer of the load counts against the patch.
exits 5 suture rehearse /var/lib/suture/fix/bundles/*.bundle --settings /var/lib/suture/sources/*.toml --json
json '.functions | length > 0 and all(.under_load and (.at_startup | not))'
answers fixed

exits 0 suture fix --undo --yes
answers vulnerable
