# ZooKeeper, alone and as a group of three, with the real update of Debian. There is only one, so each of two teams takes it.
# shellcheck shell=bash disable=SC2034,SC2154
. scripts/short-way/stock.bash

old=3.8.0-11+deb12u1 changed=WatchManager
unit=zookeeper port=2181 nodes=3 cve=CVE-2024-23944 group=zookeeper last=1 parts=(machine team proposal anew team next_update)
publish() { :; }
is_up() { answers "$1" $port srvr Mode; }
has_fix() { machines run "root@$1" "java -cp /srv/archive Probe 127.0.0.1 $port closed" 2> /dev/null; }

boot_nodes() {
  for number in 1 2 3; do machines start "node$number"; done
  for number in 1 2 3; do
    machines run "root@node$number" "cd /etc/zookeeper/conf; echo $number > myid; sed -i 's|/tmp/|/var/lib/|' zoo.cfg
      printf 'server.%s=node%s:2888:3888\n' 1 1 2 2 3 3 >> zoo.cfg; systemctl restart zookeeper"
  done
  for number in 1 2 3; do soon is_up "node$number"; done
  types ann@node1 'sudo suture fix zookeeper --yes' 3 'consensus group' 'suture propose'
}
anew() { machines stop && rm -rf "${top:?}"/{office,node?}; }

machines make zookeeperd=$old zookeeper=$old libzookeeper-java=$old
javac --release 17 -d "$top/archive" demo/drill/zookeeper/Probe.java
