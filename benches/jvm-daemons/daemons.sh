# Sets up the JVM daemons of benches/releases in the current directory, from Maven Central.
# Each function sets $version and the command $start, and $client if load.py and probe.py know the daemon.
# shellcheck shell=bash disable=SC2034,SC2154
jvm_daemons=$(dirname "$(realpath "${BASH_SOURCE[0]}")") libraries=lib

# Usage: jars PARENT GROUP:ARTIFACT[:VERSION]...   PARENT is empty, or the POM that sets the versions in a release.
jars() {
  local parent dependencies
  parent=$(sed -E 's,(.*):(.*):(.*),<parent><groupId>\1</groupId><artifactId>\2</artifactId><version>\3</version><relativePath/></parent>,' <<< "$1")
  dependencies=$(printf '%s\n' "${@:2}" |
    sed -E 's,([^:]*):([^:]*):?(.*),<dependency><groupId>\1</groupId><artifactId>\2</artifactId><version>\3</version></dependency>,; s,<version></version>,,')
  echo "<project><modelVersion>4.0.0</modelVersion>$parent<groupId>x</groupId><artifactId>x</artifactId><version>1</version>" \
    "<dependencies>$dependencies</dependencies></project>" > pom.xml
  mvn -q -B dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=lib > build.log 2>&1
  start=(java -Xmx512m -XX:-UsePerfData -cp "$PWD/lib/*")
}

# Prints the feature version and the launcher of the default JDK and of those beside it, oldest first.
jdks() {
  local home
  for home in "$(realpath "$(command -v javac)" | sed 's,/[^/]*/bin/javac$,,')"/*; do
    [ ! -e "$home/release" ] || echo "$(sed -nE 's/^JAVA_VERSION="([0-9]+).*/\1/p' "$home/release") $(realpath "$home")/bin/java"
  done | sort --numeric-sort --unique
}

# Usage: zookeeper_release VERSION [GROUP:ARTIFACT:VERSION...]
zookeeper_release() {
  version=$1 client=zookeeper
  jars "org.apache.zookeeper:parent:$version" "org.apache.zookeeper:zookeeper:$version" "${@:2}" \
    ch.qos.logback:logback-classic com.fasterxml.jackson.core:jackson-databind \
    commons-cli:commons-cli io.dropwizard.metrics:metrics-core jline:jline org.eclipse.jetty:jetty-{server,servlet} org.xerial.snappy:snappy-java
  printf '%s\n' "dataDir=$PWD/data" {clientPortAddress,admin.serverAddress}="$address" "clientPort=$port" admin.serverPort=$((port + 1)) > zoo.cfg
  start+=("-Dlogback.configurationFile=$jvm_daemons/logback.xml" org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg)
}

kafka_release() {
  version=3.9.1
  jars '' org.apache.kafka:kafka_2.13:$version
  printf '%s\n' node.id=1 process.roles=broker,controller controller.listener.names=CONTROLLER "log.dirs=$PWD/data" \
    "controller.quorum.voters=1@$address:24001" "listeners=PLAINTEXT://$address:$port,CONTROLLER://$address:24001" > kafka.properties
  "${start[@]}" kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAw --config kafka.properties > daemon.log 2>&1
  start+=(kafka.Kafka kafka.properties)
}

cassandra_release() {
  client=cassandra
  cassandra_jars
  cassandra_node "$address"
}

cassandra_jars() {
  version=5.0.2
  jars org.apache.cassandra:cassandra-parent:$version org.apache.cassandra:cassandra-all:$version
}

# Usage: cassandra_node SEEDS
cassandra_node() {
  mkdir -p conf/triggers
  cp "$jvm_daemons"/{cassandra/*,logback.xml} conf
  printf '%s\n' {listen,rpc}_address": $address" "native_transport_port: $port" \
    "seed_provider: [{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{seeds: '$1'}]}]" >> conf/cassandra.yaml
  local options
  mapfile -t options < <(grep '^-' conf/jvm.options)
  start=("$(jdks | sed -n 's/^17 //p')" "${options[@]}" "-javaagent:$(echo "$PWD"/lib/jamm-*.jar)" "-Dcassandra.storagedir=$PWD/data"
    -cp "$PWD/conf:$PWD/lib/*" org.apache.cassandra.service.CassandraDaemon)
  [ -n "${start[0]}" ] || { echo 'Cassandra needs JDK 17' >&2; return 1; }
}

# Usage: spring_release extracted|jar
spring_release() {
  version=3.4.0 client=spring libraries=extracted/lib
  local java jar=$PWD/source/target/shop.jar
  java=$(jdks | sed -n '$s/^[0-9]* //p')
  cp -r "$jvm_daemons/spring" source
  mvn -q -B -f source package > build.log 2>&1
  "$java" -Djarmode=tools -jar "$jar" extract --destination extracted >> build.log 2>&1
  [ "$1" = jar ] || jar=$PWD/extracted/shop.jar
  start=("$java" -Xmx512m -XX:-UsePerfData -jar "$jar" "--server.address=$address" "--server.port=$port")
}

# Compiles the probes whose libraries the daemon has, with its own JDK, and adds the agent that runs them to $start.
# Of the recipes' probes, only those are used that upstream's fixed release passes too.
add_probes() {
  local recipes=$jvm_daemons/../../recipes/maven
  "${start[0]}" -XX:TieredStopAtLevel=1 "$jvm_daemons/CompileProbes.java" "$(printf '%s:' "$libraries"/*.jar)" "$recipes:$jvm_daemons/probes" \
    "$recipes"/probes/{CVE-2024-{12801,13009,6763},CVE-2025-{58057,58457},CVE-2026-{18401,2332,24308,44249,45416,54513,54514,59888,59901},GHSA-{5jmj-h7xm-6q6v,j3rv-43j4-c7qm}}.java \
    "$jvm_daemons"/probes/CVE-*.java 2> checks.log
  "${start[0]}c" -d agent "$jvm_daemons/ProbeAgent.java"
  jar --create --file agent.jar --manifest <(echo 'Premain-Class: ProbeAgent') -C agent .
  start=("${start[0]}" "-javaagent:$PWD/agent.jar=$((port + 2))" "${start[@]:1}")
}

# Prints each probe as a vulnerability and a command.
list_jvm_probes() {
  python3 "$jvm_daemons/probe.py" "$client" | sed "s|.*|& python3 ${jvm_daemons@Q}/probe.py $client $port &|"
}

# Returns when the daemon is warm. The load goes on.
start_load() {
  exec {counts}< <(exec "${inside[@]}" python3 "$jvm_daemons/load.py" "$client" "$port" 2> load.log)
  load=$!
  read -r -u "$counts"
}

# Sets $failed.
stop_load() {
  kill "$load"
  read -r -u "$counts" failed
}
