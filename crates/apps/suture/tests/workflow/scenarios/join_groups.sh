#!/usr/bin/env bash
# `join` names each group by its identity, recognises members by their libraries, and asks about other programs once.
. "$(dirname "$0")/../machine.sh"

# `fix` leaves a member alone, whether or not a preset can ask it.
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
go_module github.com/hashicorp/raft v1.0.0 <<< 'package raft; func Text() string { return "vulnerable" }'
go_module example.org/answer v1.0.0 'require github.com/hashicorp/raft v1.0.0' \
  <<< 'package answer; import "github.com/hashicorp/raft"; func Text() string { return raft.Text() }'
go_daemon -trimpath
start goserver
exits 3 suture fix goserver --dry-run --advisories /var/lib/suture/advisories
prints 'may be in a consensus group'

# A version of Go that can't be patched is named before any build.
stop
sed -i "s/$(go env GOVERSION | cut -c -6)/go1.20/g" bin/goserver
start goserver
exits 3 suture fix goserver --dry-run --members --advisories /var/lib/suture/advisories
prints 'was built with go1.20'

# A receiver that does not work leaves no fleet behind.
person amy
person eve
exits 2 suture init --me amy --key amy --reviewer eve.pub --listen 127.0.0.1:7443 --notify alertmanager=http://127.0.0.1:9093
prints 'the test message to alertmanager was not delivered'
team

# Usage: daemon NAME ARGUMENT...   A stand-in with this command line, which answers as a ZooKeeper follower does.
daemon() {
  [ -e "bin/$1" ] || cp /usr/bin/perl "bin/$1"
  start "bin/$1" follower.pl "${PORT:-7001}" "${@:2}"
}
cat > follower.pl << 'END'
use IO::Socket::INET;
$SIG{PIPE} = "IGNORE";
$listener = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$ARGV[0]", Listen => 9, ReuseAddr => 1);
while ($client = $listener->accept) { sysread $client, $word, 4; print $client "Mode: follower\n"; close $client }
END
look() { exits 0 suture join "$NODE_TOKEN" --dry-run --json --daemon "$1"; }

echo 'zookeeper.connect=127.0.0.1:7011' > server.properties
echo 'clientPort=7011' > zookeeper.properties
PORT=7010 daemon java kafka.Kafka server.properties
PORT=7011 daemon java QuorumPeerMain zookeeper.properties
look java
json '.daemons[0] | .groups == [] and .consensus == false'
json '.daemons[0].signals == ["java_port"]'

port=7020
for member in a1 a2 b1; do
  mkdir $member
  echo "${member:1}" > $member/myid
  printf '%s\n' "dataDir=$WORK/$member" "clientPort=$((++port))" server.{1,2,3}="${member:0:1}.example:2888:3888" > $member/zoo.cfg
  PORT=$port daemon java QuorumPeerMain $member/zoo.cfg
done
look java
json '.daemons[0].groups | length == 3 and (unique | length) == 2'
omits 'rollouts wait'

# ZooKeeper would log each probe of its port.
sed -i "s/clientPort=.*/clientPort=7024/" b1/zoo.cfg
PORT=7024 daemon zkjava QuorumPeerMain b1/zoo.cfg
look zkjava
json '.daemons[0] | .signals == [] and .check != null and (.groups | length) == 1'

# A node of Cassandra that can't be asked is a member all the same.
mkdir ring
printf '%s\n' 'cluster_name: shop' 'client_encryption_options: {enabled: true}' > ring/cassandra.yaml
PORT=9042 daemon ringjava -cp ring:lib/a.jar org.apache.cassandra.service.CassandraDaemon
look ringjava
json '.daemons[0] | .consensus and (.groups[0] | startswith("cassandra-"))'
prints 'only clients with TLS'

printf '%s\n' 'port 7030' 'bind 127.0.0.1' 'sentinel monitor main 127.0.0.1 7031 2' \
  "sentinel known-sentinel main 127.0.0.1 7032 $(printf '%040d' 1)" > sentinel.conf
PORT=7030 start redis-server sentinel.conf --sentinel
look redis-server
json '.daemons[0].groups[0] | startswith("redis-sentinel-")'

cc -shared -o libraft.so.3 -xc /dev/null
LD_PRELOAD=$WORK/libraft.so.3 PORT=7040 daemon store
look store
json '.daemons[0] | .consensus and .groups == []'
prints 'it links libraft.so.3'

PORT=7050 daemon ledger
PORT=7051 daemon shop
look ledger
json '.daemons[0].consensus == null'
prints 'the consensus class of ledger is unknown'
on_terminal() { script --quiet --return --command "suture join $NODE_TOKEN --daemon ledger --daemon shop $*" /dev/null; }
exits 0 on_terminal <<< $'leger\nledger'
prints 'is not among these daemons'
exits 0 on_terminal --dry-run
omits 'Which of these'
look shop
json '.daemons[0].consensus == false'
look ledger
json '.daemons[0].consensus'
