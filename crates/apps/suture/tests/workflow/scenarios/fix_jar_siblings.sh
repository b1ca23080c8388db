#!/usr/bin/env bash
# A commit that changes two jars of a project becomes one patch, unless the JVM has another version of the sibling.
. "$(dirname "$0")/../machine.sh"

# Usage: release VERSION ANSWER WORD
release() {
  echo "public class Words { public static String word() { return \"$3\"; } }" | tee Words.java | java_jar words "$1" Words
  echo "public class Answer { public static String text() { return \"$2 \".concat(Words.word()); } }" | maven_release "$1"
  zip --quiet "repository/words-$1-sources.jar" Words.java
  cp "words-$1.jar" repository
  install -D Words.java upstream/words/src/main/java/Words.java
  commit answer/src/main/java/Answer.java < Answer.java
  git -C upstream tag "$1"
}
# Usage: serve VERSION_OF_WORDS
serve() { start_java -cp "$WORK/server-1.0.0.jar:$WORK/answer-1.0.0.jar:$WORK/words-$1.jar" Server; }

release 1.0.0 old old
java_daemon
release 1.0.1 new new
linked_advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
java_jar words 0.9.0 Words <<< 'public class Words { public static String word() { return "older"; } }'

serve 0.9.0
answers 'old older'
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
json '.updates[0].fates["CVE-2099-0001"].why | contains("Words") and contains("another version")'
answers 'old older'
stop

serve 1.0.0
answers 'old old'
exits 0 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched
answers 'new new'
exits 0 suture fix --undo
answers 'old old'

# If the advisory names both jars, each gets its own patch, although one requires the other.
cat >> bin/mvn << END
[[ \$(< pom.xml) = *exclusions* || ! -e \$(echo answer-1.0.?.jar) ]] || cp "$WORK/repository/words-1.0.\${BASH_REMATCH[2]}.jar" .
END
edited=$(jq '.affected += [.affected[0] | .package.name = "org.example:words"]' "$ADVISORIES/CVE-2099-0001.json")
echo "$edited" > "$ADVISORIES/CVE-2099-0001.json"
exits 0 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
json '[.updates[].fates[].state] == ["live", "live"]'
answers 'new new'
