#!/usr/bin/env bash
# `fix PID` patches one daemon and its restarts. Other processes with its name and its library keep their code.
. "$(dirname "$0")/../machine.sh"

mkdir repository
cat > bin/mvn << END
#!/bin/bash -e
[[ \$(< pom.xml) =~ answer.*version.(1.0.[0-9]) ]]
cp "$WORK/repository/answer-\${BASH_REMATCH[1]}.jar" .
END
chmod +x bin/mvn
java_library 1.0.0 old
java_library 1.0.1 new
cp answer-*.jar repository
java_jar server 1.0.0 Server << 'END'
import java.net.*;

public class Server {
  public static void main(String[] arguments) throws Exception {
    ServerSocket listener = new ServerSocket(Integer.getInteger("port"), 16, InetAddress.getLoopbackAddress());
    while (true) {
      try (Socket client = listener.accept()) {
        client.getOutputStream().write(Answer.text().concat("\n").getBytes());
      } catch (java.io.IOException error) {
        System.err.println(error);
      }
    }
  }
}

class Other extends Server {}
END
advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1

# Usage: serve PORT CLASS [COMMAND...]
serve() {
  PORT=$1 start "${@:3}" "$JDK/bin/java" -Xmx32m -XX:-UsePerfData -Dport="$1" -cp "$WORK/server-1.0.0.jar:$WORK/answer-1.0.0.jar" "$2"
}
all_answer() {
  local port=7001 text
  for text; do PORT=$((port++)) answers "$text"; done
}
fix() { exits '[01]' suture fix "$1" --advisories "$ADVISORIES" --yes --probation 1s --json; }

serve 7003 Server setpriv --reuid 1500 --regid 1500 --clear-groups
serve 7002 Other
other=$PID
serve 7001 Server
fix "$PID"
json "[.verdicts[].pids[]] == [$PID]"
all_answer new old old

stop
serve 7001 Server
eventually answers new
all_answer new old old

# A main class names a daemon too. Both share one patch, and lose it one by one.
exits 0 suture fix "$other" --undo --json
json '.undone == []'
fix Other
all_answer new new old
exits 0 suture fix "$PID" --undo
all_answer old new old
exits 0 suture fix "$other" --undo
all_answer old old old
[ -z "$(ls /var/lib/suture/fix/bundles)" ]
