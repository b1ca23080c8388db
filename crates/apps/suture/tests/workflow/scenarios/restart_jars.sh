#!/usr/bin/env bash
# Jars restart with the last published fix of their release line that the rest of the class path can link with.
. "$(dirname "$0")/../machine.sh"

java_library 1.0.0 vulnerable
java_daemon
mkdir lib META-INF
cp ./*.jar lib
# The jar of a release archive may have another manifest than the published one.
echo 'Built-By: packager' > META-INF/MANIFEST.MF
zip --quiet lib/answer-1.0.0.jar META-INF/MANIFEST.MF
cp lib/answer-1.0.0.jar original.zip
java_library 1.0.1 fixed
java_jar answer 1.0.2 Answer <<< 'public class Answer { public static String renamed() { return "fixed"; } }'
java_library 1.1.0 newer
install /dev/stdin bin/mvn << END
#!/bin/bash -e
grep -oP '<dependency>.*?<artifactId>\K.*?(?=</version>)' pom.xml | sed 's/<.*>/-/' | while read -r name; do cp "$WORK/\$name.jar" .; done
END
number=0
for version in 1.0.1 1.0.2 1.0.3 1.1.0; do
  advisory "CVE-2099-000$((++number))" Maven org.example:answer 0 $version
  needs_restart "CVE-2099-000$number" org.example:answer 1.0.0..1.0.1
done
supervised "$JDK/bin/java" -Xmx32m -XX:-UsePerfData -cp lib/server-1.0.0.jar:lib/answer-1.0.0.jar Server

exits 3 without bwrap -- suture fix server --yes --restart-with respawn
prints "it can't be rehearsed"
same_process

exits 3 suture fix server --yes --restart-with respawn --probation 1s
prints 'CVE-2099-0002: server-1.0.0.jar needs Answer.text, which answer-1.0.2.jar lacks'
prints "CVE-2099-0003: Maven can't fetch"
prints 'CVE-2099-0004: org.example:answer 1.1.0 is of another release line'
omits "can't be rehearsed"
answers fixed
exits 0 suture fix server --yes --restart-with respawn --probation 1s --new-releases
answers newer

exits 0 suture fix --undo --restart
prints 'only the latest of 2 updates'
answers fixed
exits 0 suture fix server --undo --restart
answers vulnerable
[ "$(echo lib/*)" = 'lib/answer-1.0.0.jar lib/server-1.0.0.jar' ]
cmp original.zip lib/answer-1.0.0.jar
