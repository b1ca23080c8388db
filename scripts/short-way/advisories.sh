# Three programs that are in no package: a Go module, a crate and a jar of each have a published fix. The advisories are written here.
# shellcheck shell=bash disable=SC2034,SC2154
parts=(releases team)
# A twin needs the paths of its release.
tools='export PATH=$PATH:/opt/rust/bin CARGO_HOME=/srv/cargo; umask 0;'

# Usage: advises ID ECOSYSTEM PACKAGE FIXED
advises() {
  printf '{"id":"%s","summary":"Input is handled wrongly","affected":[{"package":{"ecosystem":"%s","name":"%s"},
    "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"%s"}]}]}]}' "$@" |
    machines run root@office "cat > /tmp/$1.json && mkdir -p /var/lib/suture/advisories && jar -cMf /var/lib/suture/advisories/$2.zip -C /tmp $1.json"
}

releases() {
  cp -r fixtures/advised "$top/image/root/srv"
  machines start image plain
  types root@image "$tools /srv/advised/release" 0
  machines stop
}

# Usage: approves SUBJECT PORT FIXED_ANSWER CHANGED_SOURCE
approves() {
  ! answers node1 "$2" '' "$3" || fail "$1 has the fix without an approval"
  types rob@office "$tools suture approve $1 --yes" 0 "$4" 'apply-under-load' 'has started'
  types rob@office "suture rollout watch ${said##* } --timeout 10m" 0
  for node in node1 node2; do answers $node "$2" '' "$3" || fail "$1 lacks the fix on $node"; done
}

team() {
  founds plain
  types rob@office "$person_line" 0
  for node in node1 node2; do
    machines start $node
    machines run root@$node 'for start in pages quotes "java -Xmx64m -cp /opt/trees:/opt/trees/* Trees"; do systemd-run --quiet --uid nobody $start; done'
    for port in 7001 7002 7003; do soon answers $node $port '' 'gives'; done
    types ann@$node "$node_line" 0 pages quotes java
  done
  types ann@office 'suture propose' 1 'no advisories for Go' 'for Maven' 'for crates.io'
  types ann@office 'suture exposure' 1 'no advisories for Go'
  advises CVE-2023-3978 Go golang.org/x/net 0.13.0
  advises CVE-2024-58266 crates.io shlex 1.2.1
  advises CVE-2020-36518 Maven com.fasterxml.jackson.core:jackson-databind 2.13.2.1
  types root@office "$tools suture builder --once --soak 3s && chmod -R a+rwX /srv/cargo" 0 'approve pages' 'approve quotes' 'approve jackson-databind'
  types ann@office 'suture exposure CVE-2023-3978' 5 'is open'
  approves pages 7001 '&lt;b&gt;' html/render.go
  approves quotes 7002 '"{a,b}"' Cargo.lock
  approves jackson-databind 7003 JsonParseException UntypedObjectDeserializer.java
  soon says ann@office 'suture exposure && echo all closed' 'all closed'
}

machines make golang-go default-jdk-headless maven
