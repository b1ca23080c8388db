#!/usr/bin/env bash
# `fix` rolls back a full update whose state an earlier release has stored.
stored=$(realpath "$(dirname "$0")/../../../../../../fixtures/released/fix")
. "$(dirname "$0")/../machine.sh"

mkdir -p /var/lib/suture/fix /opt/server
cp -r "$stored/updates" /var/lib/suture/fix
cd /opt/server || exit
cp "$stored/server-1.0.0.jar" .
cp "$stored"/updates/*/new/answer-1.0.0.jar answer-1.0.1.jar
ln -s answer-1.0.1.jar answer-1.0.0.jar
install -D --mode 644 "$stored"/updates/*/old/answer-1.0.0.jar .answer-1.0.0.jar.suture/old
supervised "$JDK/bin/java" -Xmx32m -XX:-UsePerfData -cp "$PWD/server-1.0.0.jar:$PWD/answer-1.0.0.jar" Server
answers fixed

exits 0 suture fix server --undo --restart
answers vulnerable
cmp answer-1.0.0.jar "$stored"/updates/*/old/answer-1.0.0.jar
[ "$(echo ./*)" = './answer-1.0.0.jar ./server-1.0.0.jar' ]
