#!/usr/bin/env bash
# An advisory links to commits in any order, to one that brought the fault, and to one whose test only shows it.
# The release that it names repeats the one with the fix. Without a link, nothing shows that.
. "$(dirname "$0")/../machine.sh"

# Usage: code ANSWER [PARENT]
code() { printf '%s\n' "public class Answer ${2:+extends $2} {" '  // The text.' '' "  public static String text() { return \"$1\"; }" '}'; }
# Usage: change ANSWER   Commits it with its test.
change() {
  mkdir -p upstream/src/test/java
  printf '%s\n' 'public class AnswerTest {' '  @org.junit.jupiter.api.Test' "  public void text() { assert Answer.text().equals(\"$1\"); }" '}' \
    > upstream/src/test/java/AnswerTest.java
  code "$1" | commit src/main/java/Answer.java
}

code old | commit src/main/java/Answer.java
commit pom.xml <<< '<project/>'
git -C upstream tag 1.0.0
code old | maven_release 1.0.0
java_daemon
junit
change old
change half
change new
links=$(git -C upstream rev-list --max-count=4 HEAD | sed 's,^,https://example.org/upstream/commit/,' | jq --raw-input '{type: "FIX", url: .}' | jq --slurp)
EDIT=".references = $links" advisory CVE-2099-0001 Maven org.example:answer 0 1.0.2
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
# The new superclass keeps the whole release from going live.
code new Exception | commit src/main/java/Answer.java
for version in 1.0.1 1.0.2; do
  git -C upstream tag $version
  code new Exception | maven_release $version
done
mkdir lib
cp server-1.0.0.jar answer-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server
answers old

exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched open
prints 'no commit or single release is known to hold its fix'
prints "upstream's AnswerTest.text failed before the port and passed after it"
answers new
