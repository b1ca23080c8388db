#!/usr/bin/env bash
# A JDK outside the distribution is identified, judged by Bitnami's advisories, and never patched.
. "$(dirname "$0")/../machine.sh"

java_library 1.0.0 old
java_daemon
advisory CVE-2099-0001 Maven org.example:other 0 1
mkdir -p jdk/lib
cp -r "$JDK"/{bin,conf} jdk
cp -r "$JDK"/lib/{server,jvm.cfg,*.so} jdk/lib
ln -s "$JDK/lib/modules" jdk/lib
running=$(sed -n 's/^JAVA_VERSION="\(.*\)"/\1/p' "$JDK/release")
printf '%s\r\n' 'IMPLEMENTOR="Amazon.com Inc."' 'JAVA_VERSION="11.0.2"' > jdk/release
start jdk/bin/java -Xmx32m -XX:-UsePerfData -cp server-1.0.0.jar:answer-1.0.0.jar Server
identified 'gaps == [] and ([file("java", "libjvm.so", "libnet.so") | versions] | unique) == [["Corretto 11.0.2"]]'

# The advisories of other products don't check it.
advisory CVE-2099-0002 Bitnami other 0 1
exits 1 suture fix "$PID" --dry-run
prints 'there are no advisories for Corretto 11.0.2'
prints 'Bitnami/all.zip'

advisory CVE-2099-0003 Bitnami java 9.0.0 11.0.2
exits 0 suture fix "$PID" --dry-run
advisory CVE-2099-0004 Bitnami java 9.0.0 11.0.2-1
advisory CVE-2099-0005 Bitnami java 9.0.0 11.0.10
exits 3 suture fix "$PID" --yes
prints "a JDK can't be patched; install the latest update of the Corretto JDK, at least 11.0.10"
exits 3 suture fix corretto --dry-run --json
json '[.verdicts[] | [.id[-1:], .state, .fixed_in]] == [["4", "open", "11.0.2-1"], ["5", "open", "11.0.10"]] and .restarts == []'

team
exits 0 suture join "$NODE_TOKEN" --daemon java
exits 3 suture propose server
prints 'at least 11.0.10'
exits 5 suture exposure CVE-2099-0005
prints 'with Corretto 11.0.10 or later'

# An upgrade on disk doesn't change what runs.
sed -i 's/11.0.2/99.0.1/' jdk/release
identified "(file(\"libjvm.so\") | versions) == [\"Corretto $running\"]"
