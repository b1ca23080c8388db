#!/usr/bin/env bash
# A vulnerability without a patch is "not loaded" while its classes are, and the agent raises an alarm when one loads.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION SCRIPT_METHOD LIMIT [ANSWER_PARENT]   No patch can remove a public method.
release() {
  echo "public class Script { static final int LIMIT = $3; public static void $2() {} }" > Script.java
  echo "class Version { static String get() { return \"$1\"; } }" > Version.java
  MORE='Script.java Version.java' maven_release "$1" << END
public class Answer extends ${4:-Object} {
  public static String text() {
    return new java.io.File("$WORK/load").exists() ? Script.class.getName() : "limit " + Script.LIMIT;
  }
}
END
}
not_loaded() { json "[.verdicts | sort_by(.id)[] | select(.not_loaded).id[-1:]] | join(\" \") == \"$*\""; }
agent() { exits "$1" suture agent status --state /var/lib/suture/fix/state; }
has_alarm() {
  agent 0
  prints 'has loaded the vulnerable Script (CVE-2099-0001)'
}

release 1.0.0 run 1
java_daemon
release 1.0.1 check 1
release 1.0.2 check 1 Exception
# Answer has a copy of this constant, so it is vulnerable while Script isn't loaded.
commit Script.java < Script.java
release 1.0.3 check 2 Error
commit Script.java < Script.java
git -C upstream tag 1.0.3
linked_advisory CVE-2099-0004 Maven org.example:answer 0 1.0.3
# This release changes only a class that states its version, and that never loads.
release 1.0.4 check 2 Error
advisory CVE-2099-0005 Maven org.example:answer 0 1.0.4
java_jar idle 1.0.0 Idle <<< 'public class Idle {}'
advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
advisory CVE-2099-0003 Maven org.example:idle 0
mkdir lib
cp server-1.0.0.jar idle-1.0.0.jar repository/answer-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server
answers 'limit 1'

# Before any build, only a jar without a loaded class is known to be idle.
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --dry-run --json
not_loaded 3
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --json
states open open open open open
not_loaded 1 3
json '.verdicts[0].id == "CVE-2099-0002"'
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --dry-run
prints '3 open, 2 open but not loaded'
eventually agent 0
omits alarm

touch load
answers Script
eventually has_alarm
agent 0
omits CVE-2099-0003
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --dry-run --json
not_loaded 3

# The next process is watched too.
stop
start_java -cp "$WORK/lib/*" Server
answers Script
has_alarm_for() { has_alarm && prints "($1)"; }
eventually has_alarm_for "$PID"
exits 0 suture fix --undo
agent 1
