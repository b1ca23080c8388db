#!/usr/bin/env bash
# Without a link, the words of an advisory find a commit. It goes live only after a sure match and with its own test.
. "$(dirname "$0")/../machine.sh"

# Usage: code FIRST SECOND [PARENT]
code() {
  cat << END
public class Answer ${3:+extends $3} {
  // The greeting.
  static String first() { return $1; }

  static String second() { return "$2"; }

  public static String text() { return String.join(" ", first(), second()); }
}
END
}
# Usage: test_of METHOD   It lies where Ant's projects have their tests, reads a file from there, and uses a class that 1.0.0 lacks.
test_of() {
  mkdir -p upstream/test
  echo "import java.nio.file.*;
public class Test$1 {
  @org.junit.jupiter.api.Test
  public void isNew() throws Exception { assert Answer.$1().equals(Files.readString(Path.of(Later.FILE))); }
}" > "upstream/test/Test$1.java"
  printf new > upstream/test/word
}
# Usage: release VERSION ARGUMENT...
release() {
  code "${@:2}" | commit java/Answer.java "Release $1"
  code "${@:2}" | maven_release "$1"
  git -C upstream tag "$1"
}

commit manual.pdf <<< large
commit pom.xml <<< '<project/>'
code '"old"' old | commit java/Answer.java
code '"old"' old | maven_release 1.0.0
java_daemon
junit
echo '<project><scm><connection>scm:git:https://example.org/upstream</connection></scm></project>' > repository/effective.xml
echo 'class Later { static String FILE = "test/word"; }' > Later.java
export MORE=Later.java
# The fix conflicts without this change. The new superclass keeps each whole release from going live.
release 1.0.1 '"OLD".toLowerCase()' old
test_of first
echo '<project><build><plugins><plugin>checker</plugin></plugins></build></project>' > upstream/pom.xml
code '"NEW ".toLowerCase().trim()' old | commit java/Answer.java 'Escape the quotes in all greetings'
# The release no longer has that line.
code '"NEW".toLowerCase()' old | commit java/Answer.java 'Simplify'
test_of second
code '"NEW".toLowerCase()' new | commit java/Answer.java 'Check each redirect'
release 1.0.2 '"NEW".toLowerCase()' new Exception
EDIT='.summary = "Improper escaping of quotes in a greeting"' advisory CVE-2099-0001 Maven org.example:answer 0 1.0.2
EDIT='.summary = "An open redirect"' advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
# Like most hosts, this one can leave files out. It has lost a large one, which nothing needs.
git -C upstream config uploadpack.allowFilter true
rm "upstream/.git/objects/$(git hash-object upstream/manual.pdf | sed 's,^..,&/,')"
mkdir lib
cp server-1.0.0.jar repository/answer-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server
answers 'old old'

# A history that the host doesn't send is named, and asked for again.
git -C upstream config uploadpackfilter.tree.allow false
exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --verbose
prints "https://example.org/upstream can't be fetched"
git -C upstream config --unset uploadpackfilter.tree.allow
rm /var/cache/suture/drafts/*

exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched open
prints "upstream's Testfirst.isNew failed before the port and passed after it"
answers 'new old'
grep --quiet "$(git -C upstream rev-parse HEAD^)" /var/cache/suture/drafts/*-2099-0002-*.toml || fail 'the draft lacks the commit'
