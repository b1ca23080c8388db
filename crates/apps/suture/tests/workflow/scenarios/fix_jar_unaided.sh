#!/usr/bin/env bash
# Fixes of a jar without a recipe, despite stamps, a new layout of the source, an undeclared library, an internal class of the JDK and a changed field.
. "$(dirname "$0")/../machine.sh"

# Usage: code LAYOUT ANSWER [FIELD [MODE]]
code() {
  cat << END
public class Answer {
  enum Mode { ON, ${4:-} }

  static class Late {
    private int ${3:-count} = 1;

    public String toString() { return "${3:-count}" + ${3:-count}; }
  }

  sun.nio.ch.DirectBuffer buffer;

  static String first($1) {
    return Words.of("$2");
  }
$([ "$2" = old ] || printf '%s\n' '  static final String WORD = "new";' '  static void added() {}')

  public static String text() {
    String late = new java.io.File("$WORK/load").exists() ? String.valueOf(new Late()) : "idle";
    return String.join(" ", first(), late, Mode.ON.name());
  }
}
END
}
# Usage: release VERSION < SOURCE   Its jar also has a stamp and a licence, which the sources lack.
release() {
  JDK_JAVAC_OPTIONS='--add-exports java.base/sun.nio.ch=ALL-UNNAMED' maven_release "$1"
  echo "AnswerVersion=$1" | tee version.properties > license.txt
  zip --quiet "repository/answer-$1.jar" version.properties license.txt
}
# The POM doesn't name this library.
java_jar words 1.0.0 Words <<< 'public class Words { public static String of(String text) { return text; } }'
code '' old | release 1.0.0
java_daemon
echo '<project><scm><connection>scm:git:https://example.org/upstream</connection></scm></project>' > repository/effective.xml
code '' old | commit src/main/java/Answer.java
code ' /* none */ ' old | commit src/main/java/Answer.java 'Tidy up'
echo 'Answers anew.' > upstream/CHANGES.txt
junit
unzip -q words-1.0.0.jar Words.class
zip --quiet --move repository/junit.jar Words.class
mkdir -p upstream/src/test/java
# Neither test compiles without the fix, and the second can't even run.
echo 'public class AnswerTest {
  @org.junit.jupiter.api.Test
  public void first() { assert Answer.first().equals(Answer.WORD); }
  @org.junit.jupiter.api.Test
  public void second() { Answer.added(); }
}' > upstream/src/test/java/AnswerTest.java
code ' /* none */ ' new | commit src/main/java/Answer.java 'ANSWER-7: Answer anew'
code ' /* none */ ' new | release 1.0.1
git -C upstream tag answer-1.0.1
code ' /* none */ ' new total | release 1.0.2
code ' /* none */ ' new total OFF | release 1.0.3
EDIT='.references = [{type: "WEB", url: "https://example.org/jira/browse/ANSWER-7"}]' \
  advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
advisory CVE-2099-0003 Maven org.example:answer 0 1.0.3
# This advisory names a release from before its commit.
code ' /* none */ ' newer | commit src/main/java/Answer.java
git -C upstream tag answer-1.0.4
linked_advisory CVE-2099-0004 Maven org.example:answer 0 1.0.1
mkdir lib
cp server-1.0.0.jar words-1.0.0.jar repository/answer-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server
answers 'old idle ON'

# The class with the other field has not loaded, and the enum has.
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched patched open open
json '.updates[0].fates["CVE-2099-0004"].why | contains("still has the code")'
json '.updates[0].fates["CVE-2099-0003"].why | contains("is loaded") and contains("Mode")'
# The commit was found by the key of its bug, in the repository that the POM names.
prints "upstream's AnswerTest.first failed before the port and passed after it"
json '[.. | objects | select(.name? == "AnswerTest.second").before | tostring] | length > 0 and all(contains("NoSuchMethodError"))'
touch load
answers 'new total1 ON'
exits 0 suture fix --undo
answers 'old total1 ON'
