#!/usr/bin/env bash
# The tests of a jar's newest release refuse a fix that upstream had to repair.
. "$(dirname "$0")/../machine.sh"

code() {
  cat << END
public class Answer {
  public static String text() { return "$1"; }

  public static int width() { return $2; }
}
END
}
# Usage: tests METHOD CONDITION...
tests() {
  mkdir -p upstream/src/test/java
  printf 'public class AnswerTest {\n%s}\n' "$(printf '  @org.junit.jupiter.api.Test\n  public void %s() { assert %s; }\n' "$@")" \
    > upstream/src/test/java/AnswerTest.java
}

code old 3 | maven_release 1.0.0
java_daemon
junit
code old 3 | commit src/main/java/Answer.java
tests text 'Answer.text().equals("new")'
code new 0 | commit src/main/java/Answer.java
linked_advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
git -C upstream tag answer-1.0.1
code new 0 | maven_release 1.0.1
tests text 'Answer.text().equals("new")' width 'Answer.width() == 3'
code new 3 | commit src/main/java/Answer.java
git -C upstream tag answer-1.0.2
code new 3 | maven_release 1.0.2
# Its classes are enough.
rm repository/answer-1.0.2-sources.jar
sed -i '2i sed -i "s/\\[1.0.1,[^<]*/1.0.2/" pom.xml' bin/mvn
mkdir lib
cp server-1.0.0.jar answer-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server

exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states open
json '.updates[0].fates["CVE-2099-0001"].why | contains("AnswerTest.width passes before the port and fails after it")'
answers old

# Without that release's tag, the result says what was left out.
git -C upstream tag --delete answer-1.0.2
exits '[01]' suture fix "$PID" --advisories "$ADVISORIES" --yes --again --probation 1s --verbose
prints "upstream's later tests gave no result"
prints 'has no tag for 1.0.2'
