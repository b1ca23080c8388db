#!/usr/bin/env bash
# Commits whose messages tell nothing are found by the release notes, or by the class that the advisory names.
. "$(dirname "$0")/../machine.sh"

export MORE='Cookie.java GateKeeper.java LogWriter.java Escaper.java'
# Usage: change CLASS MESSAGE BODY [EXPRESSION]   The commit has a test if there is an expression, which must give "new".
change() {
  if [ -n "${4:-}" ]; then
    install -D -m 644 /dev/stdin "upstream/test/Check$1.java" << END
public class Check$1 {
  @org.junit.jupiter.api.Test
  public void isNew() { assert $4.equals("new"); }
}
END
  fi
  echo "class $1 { $3 }" | tee "$1.java" | commit "java/$1.java" "$2"
}
word() { echo "static String word() { return \"$1\"; }"; }
writer() { echo "$(word "$1") static String line() { return Escaper.word(); }"; }
# Usage: release VERSION [PARENT]
release() {
  echo "public class Answer ${2:+extends $2} {
  public static String text() { return String.join(\" \", Cookie.word(), GateKeeper.word(), LogWriter.line()); }
}" > answer.txt
  commit java/Answer.java "Release $1" < answer.txt
  maven_release "$1" < answer.txt
  git -C upstream tag "$1"
}

for class in Cookie GateKeeper Escaper; do change $class Begin "$(word old)"; done
change LogWriter Begin "$(writer old)"
release 1.0.0
java_daemon
junit
echo '<project><scm><connection>scm:git:https://example.org/upstream</connection></scm></project>' > repository/effective.xml

change Cookie 'Backport #7' "$(word new)" 'Cookie.word()'
change GateKeeper 'Merge commit from fork' "$(word new)" 'GateKeeper.word()'
# The commit with the advisory's class and a test mends something else. The fix is in code that the class calls.
change LogWriter 'Tidy up' "$(writer new)" 'LogWriter.word()'
change Escaper 'Tidy up more' "$(word new)"
printf '%s\r\n' '#7: Check the path' '  [CVE-2099-0001]' '#8: Other' | commit CHANGES.txt 'Add an id'
# The new superclass keeps the whole release from going live.
release 1.0.1 Exception
EDIT='.summary = "A leak"' advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
EDIT='.summary = "GateKeeper lets all pass"' advisory CVE-2099-0002 Maven org.example:answer 0 1.0.1
EDIT='.summary = "LogWriter writes line ends"' advisory CVE-2099-0003 Maven org.example:answer 0 1.0.1
mkdir lib
cp server-1.0.0.jar repository/answer-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server
answers 'old old old'

exits 0 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched patched patched
answers 'new new new'
