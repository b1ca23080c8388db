#!/usr/bin/env bash
# No release of a jar can go live as a whole. Its fixes are compiled from a commit, a single release and a recipe.
. "$(dirname "$0")/../machine.sh"

# Usage: code FIRST SECOND THIRD [CONSTANT]
code() {
  cat << END
public class Answer {
  enum Mode { ON, ${4:-} }

  static String first() { return "$1"; }

  static String second() { return "$2"; }

  static String third() { return "$3"; }

  public static String text() { return Mode.ON.ordinal() > 0 ? "" : String.join(" ", first(), second(), third()); }
}
END
}
release() { code "${@:2}" | maven_release "$1"; }
release 1.0.0 old old old
java_daemon
release 1.0.1 new old new OFF
release 1.0.2 new new new OFF
code old old old | commit src/main/java/Answer.java
commit src/test/java/Helper.java <<< 'class Helper { static void expect(String got) { assert got.equals("new"); } }'
junit
echo 'public class AnswerTest {
  @org.junit.jupiter.api.Test
  public void first() { Helper.expect(Answer.first()); }
}' > upstream/src/test/java/AnswerTest.java
code new old old | commit src/main/java/Answer.java
git -C upstream tag answer-1.0.1
linked_advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
for id in 3 4; do advisory CVE-2099-000$id Maven org.example:answer 0 1.0.1; done
recipe CVE-2099-0003 org.example:answer 1.0.0 << 'END'
take = [{ releases = "1.0.0..1.0.1", files = ["Answer.java:8"] }]
probe = "bash -c 'grep -q new$ < /dev/tcp/127.0.0.1/7001'"
END
mkdir lib
cp ./*-1.0.0.jar lib
start_java -cp "$WORK/lib/*" Server
answers 'old old old'

exits 3 suture fix "$PID" --advisories "$ADVISORIES" --yes --probation 1s --json
states patched patched patched open
json '.updates[0].fates["CVE-2099-0004"].why | contains("Mode")'
prints "upstream's AnswerTest.first failed before the port and passed after it"
answers 'new new new'

cat > "$RECIPES/rehearsal.toml" << 'END'
version = 1
copy = ["lib"]
start = "exec java -Xmx32m -cp 'lib/*' Server"
compare = { runs = 1, time_ratio = 100.0, memory_ratio = 10.0 }
END
exits 0 suture check-recipe "$RECIPES"/*.toml --running lib/answer-1.0.0.jar
prints 'verified CVE-2099-0003'
sed -i s/java:8/java:4/ "$RECIPES/CVE-2099-0003.toml"
exits 5 suture check-recipe "$RECIPES"/*.toml --running lib/answer-1.0.0.jar
prints hole-closed

# The sources differ from the jar in one method. A patch may change any other, and that one stays as it runs.
code old odd old > Answer.java
zip --quiet repository/answer-1.0.0-sources.jar Answer.java
patched() {
  code "$@" | diff -u --label a/Answer.java --label b/Answer.java Answer.java - > fix.patch || true
  suture build --package org.example:answer:1.0.0 --patch fix.patch -o fix.delta --json
}
exits 0 patched new odd old
json '[.changed[].name] == ["Answer.first()"]'
exits 2 patched old new old
prints 'Answer.second differs'
