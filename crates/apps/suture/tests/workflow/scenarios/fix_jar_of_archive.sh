#!/usr/bin/env bash
# A jar of a release archive has no record of Maven, and other stamps and another name than the published jar.
# It is patched if its classes are the published ones. A project's own repository is named while Maven lacks it.
. "$(dirname "$0")/../machine.sh"

mkdir -p lib repository tree/META-INF
install /dev/stdin bin/mvn << END
#!/bin/bash -e
[[ \$(< pom.xml) =~ dependency..groupId.([a-z.]+)./groupId..artifactId.([a-z]+)./artifactId..version.([0-9.]+)./version..classifier../ ]]
trap 'echo "[ERROR] Could not find artifact \${BASH_REMATCH[1]}:\${BASH_REMATCH[2]} in central"' ERR
cp "$WORK/repository/\${BASH_REMATCH[2]}-\${BASH_REMATCH[3]}.jar" .
END

# Usage: pack JAR ANSWER BUILDER
pack() {
  echo "package org.hyperledger.besu.evm; public class Answer { public static String text() { return \"$2\"; } }" > Answer.java
  compile_java -d tree Answer.java
  printf '%s\n' 'Implementation-Title: besu-evm' "Built-By: $3" > tree/META-INF/MANIFEST.MF
  echo "builder=$3" > tree/git.properties
  env -C tree zip --quiet --recurse-paths "$WORK/$1" .
}
pack evm-1.0.0.jar old publisher
pack evm-1.0.1.jar fixed publisher
pack lib/besu-evm-1.0.0.jar changed packager
java_jar answer 1.0.0 Answer <<< 'public class Answer { public static String text() { return org.hyperledger.besu.evm.Answer.text(); } }'
java_daemon
cp answer-1.0.0.jar server-1.0.0.jar lib
advisory CVE-2099-0001 Maven org.hyperledger.besu:evm 0 1.0.1

start_java -cp "$WORK/lib/*" Server
exits 3 suture fix "$PID" --yes --probation 1s
prints 'add the repository https://hyperledger.jfrog.io/artifactory/besu-maven/'
cp evm-*.jar repository
exits 3 suture fix "$PID" --yes --probation 1s
prints 'org/hyperledger/besu/evm/Answer.class differs'
answers changed
stop "$PID"

pack lib/besu-evm-1.0.0.jar old packager
start_java -cp "$WORK/lib/*" Server
answers old
exits 0 suture fix "$PID" --yes --probation 1s
answers fixed
