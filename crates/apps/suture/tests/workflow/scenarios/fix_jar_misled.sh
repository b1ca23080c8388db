#!/usr/bin/env bash
# An advisory without a link or a class has the words of another fix, whose test then confirms the wrong port.
. "$(dirname "$0")/../machine.sh"

export MORE='Greeting.java Gate.java'
# Usage: change CLASS WORD MESSAGE
change() { echo "class $1 { static String word() { return \"$2\"; } }" | tee "$1.java" | commit "java/$1.java" "$3"; }
# Usage: release VERSION [PARENT]
release() {
  echo "public class Answer ${2:+extends $2} {
  public static String text() { return String.join(\" \", Greeting.word(), Gate.word()); }
}" | tee answer.txt | commit java/Answer.java "Release $1"
  maven_release "$1" < answer.txt
  git -C upstream tag "$1"
}

for class in Greeting Gate; do change $class old Begin; done
release 1.0.0
java_daemon
junit
echo '<project><scm><connection>scm:git:https://example.org/upstream</connection></scm></project>' > repository/effective.xml

install -D -m 644 /dev/stdin upstream/test/Check.java << END
public class Check {
  @org.junit.jupiter.api.Test
  public void isNew() { assert Greeting.word().equals("new"); }
}
END
change Greeting new 'Escape the quotes in all greetings'
change Gate new 'Tidy up'
# The new superclass keeps the whole release from going live.
release 1.0.1 Exception
EDIT='.summary = "Improper escaping of quotes in a greeting"' advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
mkdir lib
cp server-1.0.0.jar repository/answer-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server
answers 'old old'

exits 0 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched
answers 'new old'
fail 'a known miss'
