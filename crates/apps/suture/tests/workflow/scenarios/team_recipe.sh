#!/usr/bin/env bash
# A recipe travels in its proposal. The reviewer reads it, and builds the same patch without having its file.
. "$(dirname "$0")/../machine.sh"

maven_release 1.0.0 <<< 'public class Answer { public static String text() { return "vulnerable"; } }'
java_daemon
advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
recipe CVE-2099-0001 org.example:answer 1.0.0 << 'END'
stricter = "It says less."
edit = [{ file = "Answer.java", find = ["vulnerable"], replace = "fixed" }]
END
start_java -cp "$WORK/*" Server
team
exits 0 suture join "$NODE_TOKEN" --daemon java
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml
exits '[01]' suture propose answer --plan plan.toml --risk 'Clients may depend on the old answer.'
rm -r "$RECIPES"

exits 0 by rob suture approve answer --dry-run
prints 'stricter than upstream: It says less.'
prints "edits Answer.java with code that is NOT UPSTREAM'S"
exits 0 by rob suture approve answer --yes --reason 'The daemon has no peers.' --json
exits 0 timeout 5m suture rollout watch "$(jq --raw-output .name <<< "$OUT")"
answers fixed
printf '%s\n' '[critical]' 'none = "no node that runs it is a member of a consensus group"' > suture.toml
exits 0 suture reproduce --critical suture.toml "$(find /var/lib/suture* -name '*.bundle' -print -quit)"
