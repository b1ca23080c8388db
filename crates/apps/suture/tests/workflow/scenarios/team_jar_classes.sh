#!/usr/bin/env bash
# A fleet knows which vulnerable classes are not loaded. `propose` fixes them on load, and compiles with the daemon's other jars.
. "$(dirname "$0")/../machine.sh"

# Usage: [IDLE=ANSWER] release VERSION SCRIPT_FIELD SCRIPT_TEXT EXPORT_METHOD   No POM names the jar with `Words`.
release() {
  echo "class Script { String $2 = Words.quoted(\"$3\"); static String run() { return new Script().$2; } }" > Script.java
  echo "public class Export { public static void $4() {} }" > Export.java
  MORE='Script.java Export.java' maven_release "$1" << END
public class Answer {
  public static String text() {
    return new java.io.File("$WORK/load").exists() ? Script.run().concat(Export.class.getName()) : "${IDLE:-idle}";
  }
}
END
  # Several jars are fetched as the modules of one project.
  mv bin/mvn bin/mvn-module
  # shellcheck disable=SC2016
  printf '%s\n' '#!/bin/bash' '[ -e list0 ] || exec mvn-module "$@"' 'for list in list*; do env -C "$list" mvn-module "$@"; done; true' | install /dev/stdin bin/mvn
}
closes() { json "[.proposals[] | select(.progress.ready?) | .closed[][-1:]] | join(\" \") == \"$*\""; }
# Usage: is_open ID WORDS
is_open() { exits 5 suture exposure "$1" && prints "$1 is open$2: 1 exposed"; }
has_alarm() { exits 0 suture agent status && prints 'has loaded the vulnerable Export (CVE-2099-0002)'; }

java_jar words 1.0.0 Words <<< 'public class Words { public static String quoted(String text) { return text.concat(" "); } }'
release 1.0.0 text old run
java_daemon
mkdir lib
cp ./*.jar lib
cp words-1.0.0.jar repository
release 1.0.1 escaped new run
# No patch can remove a public method.
release 1.0.2 escaped new check
advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
start_java -cp "$WORK/lib/*" Server
answers idle
team
exits 0 suture join "$NODE_TOKEN" --daemon java
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml

exits 3 suture propose answer --plan plan.toml --json
closes
eventually is_open CVE-2099-0001 ' but not loaded'
is_open CVE-2099-0002 ' but not loaded'

exits 3 suture propose answer --plan plan.toml --json
closes 1
exits 0 by rob suture approve answer --yes --reason 'The daemon has no peers.' --json
exits 0 timeout 2m suture rollout watch "$(jq --raw-output .name <<< "$OUT")"
eventually is_open CVE-2099-0002 ' but not loaded'
exits 0 suture agent status
omits alarm

# The next patch of the jar keeps that fix.
IDLE=quiet release 1.0.3 escaped new check
advisory CVE-2099-0003 Maven org.example:answer 0 1.0.3
exits 3 suture propose answer --plan plan.toml --json
closes 1 3

touch load
answers 'new Export'
eventually has_alarm
has_alarm
omits CVE-2099-0001
eventually is_open CVE-2099-0002 ''
