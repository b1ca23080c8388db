#!/usr/bin/env bash
# Modules, jars and scripts are identified or are gaps, and scan.toml states what a file doesn't record.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 old
go_daemon
env -C modules/example.org/goserver@v1.0.0 go build -mod=mod -ldflags='-s -w -buildid=' -o "$WORK/node"
start ./node
identified 'gaps == ["example.org/goserver"] and .files[0].linked.os == "linux"'
jq --raw-output '.files[0].gaps[0].remedy | scan("`([^`]*)`")[] | sub("VERSION"; "1.2.3")' <<< "$OUT" > /etc/suture/scan.toml
printf '%s\n' '[[accept]]' 'subject = "CVE-2099-1"' 'reason = "Unused"' 'until = 2099-01-01' 'process = "node"' >> /etc/suture/scan.toml
identified 'gaps == [] and (file("node") | versions[0]) == "example.org/goserver v1.2.3" and .accepted[0].reason == "Unused"'
echo 'untill = 1' >> /etc/suture/scan.toml
identified 'gaps == ["/etc/suture/scan.toml", "example.org/goserver"] and .accepted == null'
rm /etc/suture/scan.toml
stop

# Without a download, one advisory in the usual folder doesn't show that there are no others.
start goserver
advisory CVE-2099-0001 Go example.org/other 0 1.0.1
exits 0 suture fix goserver --dry-run
rm "$ADVISORIES/Go.zip"
exits 1 suture fix goserver --dry-run
prints 'only single files'
exits 0 suture fix goserver --dry-run --advisories "$ADVISORIES"
stop

# The JVM has opened none of the libraries yet.
java_library 1.0.0 old
java_daemon
mkdir -p META-INF classes settings lib
touch classes/A.class settings/log.xml
echo 'Class-Path: answer-1.0.0.jar classes/ settings/ absent.jar' > META-INF/MANIFEST.MF
zip --quiet server-1.0.0.jar META-INF/MANIFEST.MF
zip --quiet server-1.0.0.jar --out lib/fat.jar answer-1.0.0.jar
echo '-cp server-1.0.0.jar:lib/*' > options
start_java @options Server
identified '[file("answer-1.0.0.jar") | versions[]] == ["org.example:answer 1.0.0", "org.example:answer 1.0.0"]
  and (gaps | map(split("/")[-1])) == ["classes"]'
cp lib/fat.jar server-1.0.0.jar
identified 'gaps | any(endswith("/server-1.0.0.jar"))'
stop

# A loader has closed the jar of a class that still runs, and another has opened a jar with the same class.
java_jar plugin 1.0.0 Plugin <<< 'package org.example.plugin; public class Plugin {}'
cp plugin-1.0.0.jar plugin-1.0.1.jar
java_jar host 1.0.0 Host << 'END'
import java.net.*;

public class Host {
  public static void main(String[] arguments) throws Exception {
    URLClassLoader loader = new URLClassLoader(new URL[] {new URL("file:plugin-1.0.0.jar")});
    Class<?> plugin = loader.loadClass("org.example.plugin.Plugin");
    new ServerSocket(7001, 1, InetAddress.getLoopbackAddress()).accept();
    loader.close();
    URL[] later = {new URL("file:plugin-1.0.1.jar")};
    Class<?> reloaded = new URLClassLoader(later).loadClass(plugin.getName());
    new ServerSocket(7002, 1, InetAddress.getLoopbackAddress()).accept();
    System.out.println(plugin.equals(reloaded));
  }
}
END
start_java -cp host-1.0.0.jar Host
identified 'gaps == [] and (file("plugin-1.0.0.jar") | versions) == ["org.example:plugin 1.0.0"]'
: < /dev/tcp/127.0.0.1/7001
PORT=7002 eventually listens
identified 'gaps == ["org.example.plugin"]'
stop

c_daemon served old
printf '%s\n' '#!/bin/sh' '"$@"' 'exit' > wrapper
for version in 1 2; do deb wrapper "1.0-$version" 'A release.' wrapper:/usr/bin/wrapper; done
dpkg --install wrapper_1.0-1_amd64.deb
start sh -e wrapper ./served
identified "gaps == [\"$WORK/wrapper\"]"
PORT=7002 start wrapper ./served 7002
identified 'gaps == [] and (file("wrapper") | versions) == ["wrapper 1.0-1"]'
dpkg --install wrapper_1.0-2_amd64.deb
identified 'file("wrapper") | versions == ["wrapper 1.0-1"] and .replaced_by == "1.0-2"'
PID=$$ identified 'gaps == []'
