#!/usr/bin/env bash
# The jars of a daemon get one proposal and one rollout. A refused jar holds up no other, and a later fix joins them.
. "$(dirname "$0")/../machine.sh"

# A stand-in for Maven, whose jars have no dependencies and no sources.
mkdir lib
install /dev/stdin bin/mvn << END
#!/bin/bash -e
[[ \$* != *sources* && \$* != *effective-pom* ]]
[[ \$(< pom.xml) =~ dependency.*artifactId.([a-z]+)./artifactId..version.([0-9.]+)./version..classifier../ ]]
cp "$WORK/\${BASH_REMATCH[1]}-\${BASH_REMATCH[2]}.jar" .
END
# Usage: release ARTIFACT VERSION EXPRESSION [CONSTANT]
release() {
  java_jar "$1" "$2" "${1^}" <<< "public class ${1^} { enum Mode { ON, ${4:-} } public static String text() { return $3; } }"
}
release words 1.0.0 '"old"'
release modes 1.0.0 '""'
release answer 1.0.0 '"old ".concat(Words.text())'
java_daemon
cp ./*.jar lib
release words 1.0.1 '"new"'
release modes 1.0.1 '""' OFF
release answer 1.0.1 '"new ".concat(Words.text())'
advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
advisory CVE-2099-0002 Maven org.example:words 0 1.0.1
advisory CVE-2099-0003 Maven org.example:modes 0 1.0.1
start_java -cp "$WORK/lib/*" Server
team
exits 0 suture join "$NODE_TOKEN" --daemon java
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml

# Usage: closes NUMBER...   One proposal has a patch, for these vulnerabilities.
closes() { json "[.proposals[] | select(.progress.ready?) | .closed | map(.[-1:]) | join(\" \")] == [\"$*\"]"; }
# Usage: roll_out NAME
roll_out() {
  exits 0 by rob suture approve "$1" --yes --reason 'The daemon has no peers.' --json
  exits 0 timeout 2m suture rollout watch "$(jq --raw-output .name <<< "$OUT")"
}
exits 3 suture propose server --plan plan.toml --json
closes 1 2
json '[.proposals[] | select(.progress.failed?) | .subject] == ["modes"]'

# A second `propose` keeps the proposal, and the scan of the jars as they will be.
exits 3 suture propose server --json
closes 1 2
omits 'answer 1.0.0 to'
roll_out server
answers 'new new'
eventually exits 0 suture exposure CVE-2099-0002

release words 1.0.2 '"newer"'
advisory CVE-2099-0004 Maven org.example:words 0 1.0.2
exits '[01]' suture propose words --plan plan.toml --json
closes 1 2 4
roll_out words
answers 'new newer'

exits '[01]' suture propose words --plan plan.toml --again --json
prints 'has the same patch'
exits 0 suture rollout rollback server-answer-1.0.1-words-1.0.2 --reason 'A test.'
eventually answers 'new new'
