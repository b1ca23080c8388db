# Jars with Maven's records, and a daemon in Java.
# shellcheck shell=bash
# Debian's JDK runs the daemons, because its libraries belong to a package. The one on `PATH` may be newer.
JDK=$(compgen -G '/usr/lib/jvm/java-*-openjdk-amd64' | tail -n 1)
compile_java() { "$JDK/bin/javac" -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -J-XX:-UsePerfData "$@"; }

# Usage: [MORE=FILES] java_jar ARTIFACT VERSION CLASS < SOURCE   Makes ARTIFACT-VERSION.jar of the group org.example.
java_jar() {
  local tree record more
  tree=$(mktemp -d)
  record=$tree/META-INF/maven/org.example/$1
  mkdir -p "$record"
  printf '%s\n' groupId=org.example "artifactId=$1" "version=$2" > "$record/pom.properties"
  cat > "$tree/$3.java"
  read -ra more <<< "${MORE:-}"
  compile_java -cp "$WORK/*" -d "$tree" "$tree/$3.java" "${more[@]}"
  env -C "$tree" zip --quiet --recurse-paths "$WORK/$1-$2.jar" . --exclude '*.java'
}

# Usage: java_library VERSION ANSWER   Makes answer-VERSION.jar.
java_library() {
  java_jar answer "$1" Answer <<< "public class Answer { public static String text() { return \"$2\"; } }"
}

# Makes server-1.0.0.jar, whose class Server serves the library's answer.
java_daemon() {
  java_jar server 1.0.0 Server << 'END'
import java.io.IOException;
import java.net.*;

public class Server {
  public static void main(String[] arguments) throws IOException {
    ServerSocket listener = new ServerSocket(7001, 16, InetAddress.getLoopbackAddress());
    while (true) {
      try (Socket client = listener.accept()) {
        client.getOutputStream().write(Answer.text().concat("\n").getBytes());
      } catch (IOException error) {
        System.err.println(error);
      }
    }
  }
}
END
}

# Usage: start_java ARGUMENT...
start_java() { start "$JDK/bin/java" -Xmx32m -XX:-UsePerfData "$@"; }

# Usage: [MORE=FILES] maven_release VERSION < SOURCE   Publishes `answer` with its sources, for a stand-in of Maven.
# There a range stands for the release before its end.
maven_release() {
  local more
  read -ra more <<< "${MORE:-}"
  mkdir -p repository
  tee Answer.java | java_jar answer "$1" Answer
  zip --quiet "repository/answer-$1-sources.jar" Answer.java "${more[@]}"
  cp "answer-$1.jar" repository
  cat > bin/mvn << END
#!/bin/bash -e
[[ \$* != *effective-pom* ]] || exec cp "$WORK/repository/effective.xml" .
[[ \$(< pom.xml) != *junit-platform-console* ]] || cp "$WORK/repository/junit.jar" .
[[ \$(< pom.xml) =~ (answer|words).*1.0.([0-9])(.?)./version..classifier.(sources)? ]]
cp "$WORK/repository/\${BASH_REMATCH[1]}-1.0.\$((BASH_REMATCH[2] - \${#BASH_REMATCH[3]}))\${BASH_REMATCH[4]:+-sources}.jar" .
END
  chmod +x bin/mvn
}

# Publishes a stand-in for JUnit's launcher, which runs one method.
junit() {
  local tree
  tree=$(mktemp -d)
  echo 'package org.junit.jupiter.api; public @interface Test {}' > "$tree/Test.java"
  cat > "$tree/ConsoleLauncher.java" << 'END'
package org.junit.platform.console;

public class ConsoleLauncher {
  public static void main(String[] arguments) throws Exception {
    Class<?> suite = Class.forName(arguments[3].replace("--select-class=", ""));
    suite.getMethod(arguments[4].replace("--include-methodname=.*#", "")).invoke(suite.getConstructor().newInstance());
    System.out.println("[ 1 tests successful ]");
  }
}
END
  compile_java -d "$tree" "$tree"/*.java
  env -C "$tree" zip --quiet --recurse-paths "$WORK/repository/junit.jar" org
}
