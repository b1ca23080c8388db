#!/usr/bin/env bash
# The fixed release of a jar raises a dependency. The vulnerability is closed only if the fix can't be there.
. "$(dirname "$0")/../machine.sh"

# A stand-in for Maven: each version of `answer` depends on the same version of `words`.
mkdir repository
cat > bin/mvn << END
#!/bin/bash -e
[[ \$(< pom.xml) =~ answer.*version.(1.0.[0-9]) ]]
cp "$WORK"/repository/*-"\${BASH_REMATCH[1]}.jar" .
END
chmod +x bin/mvn

# Usage: release VERSION WORD
release() {
  java_jar words "$1" Words << END
public class Words {
  static final Object SOURCE = new Words();
  public static String get() { return String.valueOf(SOURCE); }
  @Override public String toString() {
    try {
      return (String) Words.class.getDeclaredMethod("word").invoke(null);
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException(error);
    }
  }
  static String word() { return "$2 "; }
  static String unused() { return "$1"; }
}
END
  java_jar answer "$1" Answer <<< "public class Answer { public static String text() { return Words.get().concat(\"$1\"); } }"
  cp "words-$1.jar" "answer-$1.jar" repository
}
release 1.0.0 old
release 1.0.1 old
release 1.0.2 new
java_daemon
start_java -cp "$WORK/server-1.0.0.jar:$WORK/answer-1.0.0.jar:$WORK/words-1.0.0.jar" Server

# A later release that can't be had doesn't block an earlier fix.
advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.3
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
json '[.verdicts | sort_by(.id)[].state] == ["patched", "open"]'
answers 'old 1.0.1'

advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
json '.updates[0].fates["CVE-2099-0002"].why | contains("may be in words-1.0.2.jar")'
# That patch would close less than the one that runs.
omits applying
answers 'old 1.0.1'
