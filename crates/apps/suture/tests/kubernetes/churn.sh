#!/usr/bin/env bash
# What harms a pod rolls a patch back. Deletions, a drain and new agents don't.
. "$(dirname "$0")/store.sh"
begin 2
SPEC='readinessGates: [{ conditionType: suture/patched }]' start_store

for harm in v1.1.0:dead:liveness v1.2.0:greedy:OOMKilled; do
  IFS=: read -r version name cause <<< "$harm"
  say "$cause"
  by_hand "$version" "$name"
  roll "$name" 10m
  await is "$name" rolled-back
  await has_event PatchHarmed "$cause"
  await all_say old
done

say 'the canary is deleted, and its successor takes its place'
by_hand v1.0.1 new
roll new 1h
await is new soaking
canary=$(saying new)
kubectl delete pod "$canary" > /dev/null
await kubectl wait --for condition=Ready "pod/$canary"
await says "$canary" new
[ "$(saying new)" = "$canary" ]

say 'new agents'
kubectl -n suture rollout restart daemonset/suture-agent > /dev/null
kubectl -n suture rollout status daemonset/suture-agent > /dev/null
await suture rollout promote new
await is new completed
all_say new

say 'a drain, after which no pod is ready before it is patched'
node=$(kubectl get pod store-0 -o 'jsonpath={.spec.nodeName}')
kubectl drain "$node" --pod-selector app=store --delete-emptydir-data > /dev/null
for pod in store-{0,1,2}; do
  await kubectl wait --for condition=Ready pod/$pod
  says $pod new
done
await holds '.vulnerabilities[0] | [.exposed, .unknown, .patched] == [0, 0, 3]' exposure new
! has_event PatchHarmed 'rollout new' || fail 'the patch was blamed'
! has_event GateTimedOut 'goes into service' || fail 'a gate has timed out'
