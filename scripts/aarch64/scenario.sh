#!/usr/bin/env bash
# What scripts/try-aarch64 checks.
here=$(dirname "$(realpath "$0")")
. "$here/../../crates/apps/suture/tests/workflow/machine.sh"
. "$here/guest.sh"
java='java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx128m'

mkdir -p shared/{zookeeper,lib}
cp "$AARCH64"/zookeeper/*.jar "$DRILL/logback.xml" shared/zookeeper
cp "$AARCH64/zookeeper/zookeeper.old" shared/zookeeper/zookeeper.jar
printf '%s\n' dataDir=/tmp/data clientPort=2181 admin.enableServer=false > shared/zoo.cfg
suture diff --old shared/zookeeper/zookeeper.jar --new "$AARCH64/zookeeper/zookeeper.new" -o shared/zookeeper.delta \
  --class org.apache.zookeeper.server.watch --class={DataTree,NIOServerCnxn,NettyServerCnxn} > /dev/null

go_library v1.0.0 vulnerable
GOBIN='' GOARCH=arm64 go_daemon -trimpath
cp go/bin/linux_arm64/goserver shared
# The next release is built as a vendor does: in a checkout, stripped, and with a value from the linker.
source=$(sed 's/answer.Text()+/answer.Text()+suffix+/; s/^func main/var suffix string\n&/' modules/example.org/goserver@v1.0.0/source.go)
go_module example.org/goserver v1.1.0 'require example.org/answer v1.0.0' <<< "$source"
cp -r modules/example.org/goserver@v1.1.0 checkout
GOARCH=arm64 go build -C checkout -mod=mod -trimpath -ldflags='-s -w -X main.suffix=!' -o "$WORK/shared/vendor/goserver"
advisory GO-2099-0001 Go example.org/answer 0 1.0.1
EDIT='.affected[0].ecosystem_specific.imports = [{path: "example.org/answer", symbols: ["Absent"]}]' \
  advisory GO-2099-0002 Go example.org/answer 0 1.0.1
cp -r "$ADVISORIES" shared/advisories
for word in old new; do
  gcc -O2 -g -ffunction-sections -fdata-sections -Wl,--emit-relocs -x c -o $word - << END
int puts(const char *);
__attribute__((noinline)) void tick(void) { puts("$word"); }
int main(void) { for (;;) tick(); }
END
done
suture diff --old old --new new -o shared/native.delta > /dev/null

go_library v1.0.1 fixed
cp -r proxy shared

mkdir shared/archive
for release in 1.0-1:vulnerable:'First release.' 1.1-1:fixed:'Fix CVE-2099-0003.'; do
  IFS=: read -r version answer change <<< "$release"
  c_source "$answer" | "$AARCH64/bin/gcc" -O2 -static -o cserver -x c -
  CPU=arm64 deb cserver "$version" "$change" cserver:/usr/bin/cserver
done
mv cserver_*.deb shared/archive
env -C shared/archive dpkg-scanpackages --multiversion . > shared/archive/Packages

maven_release 1.0.0 <<< 'public class Answer { public static String text() { return "vulnerable"; } }'
java_daemon
cp ./*.jar shared/lib
maven_release 1.0.2 <<< 'public class Answer { public static String text() { return "fixed"; } }'
boot 2181

echo '== A Go program is scanned, and its patch is refused by name.'
guest_daemon spawn ./goserver
eventually guest nc 127.0.0.1 7001
exits 3 guest suture --json fix "$GUEST_PID" --dry-run --advisories advisories
json '[.verdicts[] | [.id, .state]] | sort == [["GO-2099-0001", "open"], ["GO-2099-0002", "not-affected"]]'
exits 3 guest suture fix "$GUEST_PID" --advisories advisories --yes --verbose
prints "can't patch machine code on aarch64"
exits 4 guest suture apply native.delta --pid "$GUEST_PID"
prints "can't patch machine code on aarch64"
guest kill "$GUEST_PID"

echo '== A package is upgraded and restarted, and taken back.'
guest_answers() { [ "$(guest nc 127.0.0.1 7001)" = "$1" ]; }
guest sh -c 'echo "deb [trusted=yes] file:/work/archive ./" > /etc/apt/sources.list'
exits 0 guest dpkg --install archive/cserver_1.0-1_arm64.deb
guest_daemon respawn /usr/bin/cserver
eventually guest_answers vulnerable
# The guest has no security archive, which is a gap.
exits 1 guest suture fix "$GUEST_PID" --advisories advisories --yes --restart-with /usr/local/bin/respawn --probation 1s
guest_answers fixed
exits 0 guest suture fix --undo --restart
guest_answers vulnerable
exits 0 guest suture leave --yes
guest sh -c 'kill "$(cat /run/respawn)"'

echo "== ZooKeeper gets the fix of CVE-2024-23944, and loses it again."
probe() { command java -XX:TieredStopAtLevel=1 -cp "$AARCH64/zookeeper" Probe 127.0.0.1 12181 "$1"; }
guest_daemon zookeeper "$java -Dlogback.configurationFile=zookeeper/logback.xml -cp 'zookeeper/*' org.apache.zookeeper.server.ZooKeeperServerMain zoo.cfg"
eventually probe sees
exits 0 guest suture --json ps --pid "$GUEST_PID"
json '[.processes[0].builds[].name] | contains(["java", "libc.so.6", "libjvm.so", "zookeeper.jar"])'
exits 1 probe closed
exits 0 guest suture apply zookeeper.delta --pid "$GUEST_PID" --timeout 2m
exits 0 probe closed
exits 0 probe sees
exits 0 guest suture revert zookeeper.delta --pid "$GUEST_PID" --timeout 2m
exits 1 probe closed
guest kill -9 "$GUEST_PID"

echo '== Both machines are in one exposure, and get a live patch and a restart.'
advisory CVE-2099-0001 Maven org.example:answer 0 1.0.1
recipe CVE-2099-0001 org.example:answer 1.0.0 <<< 'edit = [{ file = "Answer.java", find = ["vulnerable"], replace = "patched" }]'
advisory CVE-2099-0002 Maven org.example:answer 0 1.0.2
needs_restart CVE-2099-0002 org.example:answer 1.0.0
cp -r shared/lib .
installed=(/usr/lib/jvm/java-*-openjdk-amd64/bin/java)
supervised "${installed[0]}" -Xmx32m -cp "$WORK/lib/*" Server
guest_daemon respawn "$java -cp '/work/lib/*' Server"
# Usage: both_answer TEXT
both_answer() { answers "$1" && guest_answers "$1"; }
# Usage: is_closed ID   The guest has no package database, so its libraries are gaps.
is_closed() { exits 1 suture exposure "$1" && prints "$1 is closed"; }
eventually both_answer vulnerable
team
exits 0 suture join "$NODE_TOKEN" --daemon java
exits 0 guest suture join "$NODE_TOKEN" --daemon java
setting='/^preset = "auto"/a restart = ["sh", "-c", "respawn"]'
sed -i "${setting/respawn/$WORK/bin/respawn}" /etc/suture/agent.toml
guest sed -i "${setting/respawn//usr/local/bin/respawn}" /etc/suture/agent.toml
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml
exits 3 suture propose answer --plan plan.toml --risk 'Clients may depend on the old answer.' --json
live=$(jq --raw-output '.proposals[0].name' <<< "$OUT") restart=$(jq --raw-output '.restarts[0].name' <<< "$OUT")
exits 5 suture exposure CVE-2099-0001
prints node1
prints arm1
exits 0 by rob suture approve answer --yes --reason 'The daemon has no peers.'
exits 0 timeout 10m suture rollout watch "$live"
both_answer patched
eventually is_closed CVE-2099-0001
exits 0 suture rollout start "$restart" --reason 'The window is open.'
exits 0 timeout 10m suture rollout watch "$restart"
eventually both_answer fixed
eventually is_closed CVE-2099-0002

echo "== The guest's Go program is rebuilt on this machine, which can't rehearse its restart."
exits 0 guest suture leave --yes
guest_daemon respawn /work/goserver
eventually guest_answers vulnerable
exits 0 guest suture join "$NODE_TOKEN" --daemon goserver
exits 3 suture propose goserver --plan plan.toml --json
prints 'rehearsing the restart of goserver'
prints 'propose its restart on a machine with that CPU'

echo "== The guest can, with a server of its own, also for a vendor's build."
exits 0 guest suture leave --yes
guest sh -c 'kill "$(cat /run/respawn)"'
guest_daemon respawn /work/vendor/goserver
eventually guest_answers 'vulnerable!'
for name in ann rob; do exits 0 guest sh -c "mkdir $name.home && suture key new -o $name --no-passphrase --comment $name"; done
exits 0 guest suture init --json --me ann --key ann --reviewer rob.pub --listen 127.0.0.1:7444 --no-builder
node_token=$(token_in .node_line) person_token=$(token_in .person_line)
exits 0 guest env HOME=/work/rob.home suture join "$person_token" --key rob
exits 0 guest suture join "$node_token" --daemon goserver
guest sed -i "${setting/respawn//usr/local/bin/respawn}" /etc/suture/agent.toml
guest sh -c 'echo "$0" > plan.toml' "$(< plan.toml)"
exits 3 guest suture propose goserver --advisories advisories --plan plan.toml --json
json '.restarts[0].progress.failed == null'
restart=$(jq --raw-output '.restarts[0].name' <<< "$OUT")
exits 0 guest env HOME=/work/rob.home suture approve goserver --yes --reason 'The daemon has no peers.'
exits 0 guest suture rollout start "$restart" --reason 'The window is open.'
exits 0 guest timeout 10m suture rollout watch "$restart"
eventually guest_answers 'fixed!'
echo 'aarch64: all checks have passed'
