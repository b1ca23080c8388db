#!/usr/bin/env bash
# Real members of etcd and NATS are recognised without any settings. The agent sees the limits and freezers of pods.
. "$(dirname "$0")/../../../../../demo/kubernetes/common.sh"
begin 1
for pair in etcd:bin/etcd nats:sbin/nats-server; do
  install -D "$CLUSTER_TOOLS/debian/usr/${pair#*:}" "${pair/://}"
  copy_libraries "${pair%:*}" "${pair/://}"
  cluster image "${pair%:*}:old" "${pair%:*}" "/${pair#*:}" > /dev/null
done
install_suture
nats_pods
stateful_set etcd 'args: ["--name=$(POD)", "--data-dir=/data/$(POD)", "--listen-client-urls=http://0.0.0.0:2379", "--listen-peer-urls=http://0.0.0.0:2380",
  "--advertise-client-urls=http://$(POD).etcd:2379", "--initial-advertise-peer-urls=http://$(POD).etcd:2380",
  "--initial-cluster=etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380"]'
await has_members 6
holds '[.nodes[].member_of[]?] | unique | map(.[:12]) == ["default.etcd", "default.nats"]' fleet nodes
# A follower asks the other by a name that only pods know.
see_each_other() { in_agent --json agent status | jq --exit-status '[.fleet.groups[] | select(.group | contains("etcd")).peers[].is_up] == [range(9) | true]'; }
await see_each_other

say 'without the chart, the same containers are instances'
token=$(suture fleet invite plain --line)
cluster in node-1 suture join --dry-run "${token##* }" --daemon etcd --daemon nats-server > plain.toml 2> /dev/null
[ "$(grep --count --fixed-strings '[[instance]]' plain.toml)" = 2 ]
cluster in node-1 suture agent --check --settings "$WORK/plain.toml" > /dev/null

say 'a paused container'
id=$(kubectl get pod nats-0 -o 'jsonpath={.status.containerStatuses[0].containerID}')
cluster in node-1 ctr -n k8s.io task pause "${id##*/}"
diagnosis=$(in_agent doctor "$(cluster in node-1 pgrep -f 'nats-server --name=nats-0')")
cluster in node-1 ctr -n k8s.io task resume "${id##*/}"
[[ $diagnosis = *frozen* ]]
kubectl delete statefulset etcd nats --wait=false > /dev/null

say 'a container whose memory is full'
{
  for number in {1..512}; do echo "__attribute__((noipa, aligned(4096))) int f$number(void) { return VALUE; }"; done
  echo "int main(void) { for (long used = 0; used < (63 << 20); memset(sbrk(1 << 14), 1, 1 << 14)) {
    FILE *file = fopen(\"/sys/fs/cgroup/memory/memory.usage_in_bytes\", \"r\"); fscanf(file, \"%ld\", &used); fclose(file); }
    dprintf(1, \"full\\n\"); for (;;) pause(); }"
} > full.c
mkdir full
for value in 1 2; do gcc -O1 -g -w -static -ffunction-sections -fdata-sections -Wl,--emit-relocs -include{stdio,string,unistd}.h -DVALUE=$value full.c -o full/full$value; done
suture diff --old full/full1 --new full/full2 -o full/full.delta > /dev/null
cluster image full:old full /full1 > /dev/null
kubectl run full --image none --overrides "{\"spec\": {\"containers\": [{\"name\": \"full\", \"image\": \"$REGISTRY/full:old\", \"resources\": {\"limits\": {\"memory\": \"64Mi\"}}}]}}" > /dev/null
is_full() { [ "$(kubectl logs full)" = full ]; }
await is_full
pid=$(cluster in node-1 pgrep -x full1)
[[ $(in_agent apply "/proc/$pid/root/full.delta" --pid "$pid") = *no-resources* ]]
cluster in node-1 test -d "/proc/$pid"
