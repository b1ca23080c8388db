#!/usr/bin/env bash
# A completed rollout keeps a StatefulSet and a Deployment patched, through MINUTES of events that SEED chooses.
. "$(dirname "$0")/store.sh"
begin 2
gate='readinessGates: [{ conditionType: suture/patched }]'
SPEC=$gate start_store
kubectl apply -f - > /dev/null <<< "{ apiVersion: apps/v1, kind: Deployment, metadata: { name: web }, spec: { replicas: 3,
  selector: { matchLabels: { app: web } }, strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } },
  template: { metadata: { labels: { app: web } }, spec: { $gate, containers: [{ name: main, image: '$REGISTRY/store:old',
    readinessProbe: { httpGet: { port: 8080, path: /ready }, periodSeconds: 1, timeoutSeconds: 10 } }] } } } }"

# The name, the address and the container of each pod that is in service.
serving() {
  kubectl get pods -o json | jq --raw-output '.items[] | select(any(.status.conditions[]?; .type == "Ready" and .status == "True"))
    | "\(.metadata.name) \(.status.podIP) \(.status.containerStatuses[0].containerID)"'
}
get() { cluster in control curl --silent --max-time 5 "http://$1:8080/${2:-}"; }
scale_server() { kubectl -n suture scale deployment/suture-server --replicas "$1" > /dev/null; }
is_settled() { kubectl rollout status --timeout 5s deployment/web && [ "$(serving | grep -c ^store-)" = 3 ]; }
is_held() { holds '.warnings // [] | tostring | contains("no longer get the patch")' exposure; }
is_released() { holds '.warnings // [] | tostring | contains("no longer get the patch") | not' exposure; }
# Whether all processes have run for so long that the patch `fragile` spares them.
are_old() { for address in $(serving | cut -d ' ' -f 2); do (($(get "$address" unpatched) > 9000)) || return; done; }

say 'a patch that crashes each new process'
by_hand v1.1.0 fragile
await is_settled
await are_old
roll fragile 1s
await is fragile completed
kubectl scale deployment web --replicas 4 > /dev/null
for replicas in 5 6; do
  await holds "[.alarms[] | select(contains(\"/web-\"))] | length >= $((replicas - 4))" rollout status fragile
  kubectl scale deployment web --replicas $replicas > /dev/null
done
await is_held
kubectl scale deployment web --replicas 7 > /dev/null
all_run() { kubectl get pods --selector app=web -o json | jq --exit-status '[.items[].status.containerStatuses[0] | select(.ready)] | length == 7'; }
await all_run
crashed=$(kubectl get pods -o json | jq '[.items[].status.containerStatuses[0] | select(.restartCount > 0)] | length')
say "it has crashed $crashed pods"
[ "$crashed" = 3 ]
suture rollout rollback fragile --reason 'It crashes new processes.' > /dev/null
await is fragile rolled-back
kubectl scale deployment web --replicas 3 > /dev/null

say 'the fix'
by_hand v1.0.1 new
await is_settled
roll new 1s
await is new completed

say 'an init container, a sidecar, an ephemeral container and a Job'
old="image: '$REGISTRY/store:old'" pause="{ name: main, image: '$REGISTRY/pause:1' }"
kubectl apply -f - > /dev/null << END
---
{ apiVersion: v1, kind: Pod, metadata: { name: init }, spec: { initContainers: [{ name: first, $old }], containers: [$pause] } }
---
{ apiVersion: v1, kind: Pod, metadata: { name: sidecar }, spec: { initContainers: [{ name: first, restartPolicy: Always, $old }], containers: [$pause] } }
---
{ apiVersion: v1, kind: Pod, metadata: { name: debugged }, spec: { containers: [$pause] } }
---
{ apiVersion: batch/v1, kind: Job, metadata: { name: job }, spec: { backoffLimit: 0, template: { spec: { restartPolicy: Never, containers: [{ name: main, $old }] } } } }
END
await kubectl debug debugged --image "$REGISTRY/store:old" --profile general
await holds '.vulnerabilities[0] | [.exposed, .unknown, .patched] == [0, 0, 10]' exposure new
job=$(kubectl get pods --selector job-name=job -o 'jsonpath={.items[0].metadata.name}')
for pod in init sidecar debugged "$job"; do await says "$pod" new; done
ask "$job" fail || true
await has_event PatchHarmed 'rollout new: the container has ended with exit code 1'
kubectl delete pod/{init,sidecar,debugged} job/job > /dev/null

say 'new pods without the server'
scale_server 0
await has_no_server
for _ in 1 2 3; do
  for pod in store-{0,1,2}; do
    kubectl delete pod "$pod" > /dev/null
    await says "$pod" new
    ask "$pod" unpatched | awk 1 >> alone.ms
  done
done
say "patched after: $(median < alone.ms)"
scale_server 1
await is_settled

say 'everyday events'
serving > seen
: > unpatched && : > new.ms
while [ ! -e calm ]; do
  serving 2> /dev/null | while read -r pod address container; do
    answer=$(get "$address") || continue
    [ "$answer" != old ] || serving | grep -F "$container" >> unpatched || true
    if [ "$answer" = new ] && ! grep -qF "$container" seen && get "$address" unpatched | awk 1 >> new.ms; then echo "$container" >> seen; fi
  done || true
  sleep 0.5
done &
watcher=$!
RANDOM=${SEED:-1} end=$((SECONDS + 60 * ${MINUTES:-3})) events=(kill kill delete drain scale restart) has_lost=
while ((SECONDS < end)); do
  mapfile -t pods < <(serving | cut -d ' ' -f 1)
  pod=${pods[RANDOM % ${#pods[@]}]} event=${events[RANDOM % ${#events[@]}]} node=node-$((1 + RANDOM % 2)) replicas=$((2 + RANDOM % 4))
  [ -n "$has_lost" ] || ((end - SECONDS > 30 * ${MINUTES:-3})) || event=volume has_lost=yes
  echo $event >> events
  case $event in
    kill) ask "$pod" fail || true ;;
    delete) kubectl delete pod "$pod" ;;
    drain) kubectl drain $node --pod-selector 'app in (store, web)' --delete-emptydir-data && kubectl uncordon $node ;;
    scale) kubectl scale deployment web --replicas $replicas ;;
    restart) kubectl rollout restart deployment/web statefulset/store && await kubectl rollout status --timeout 5s statefulset/store ;;
    volume)
      scale_server 0
      await has_no_server
      find volume -mindepth 1 -delete
      scale_server 1
      kubectl rollout restart deployment/web
      await holds '.warnings | tostring | contains("lost entries")' exposure
      ;;
  esac > /dev/null
  PATIENCE=400 await is_settled
  is_released > /dev/null 2>&1 || { echo 'passing-hold' >> events && await is_released; }
done
touch calm
wait $watcher
say "$(sort events | uniq -c | xargs); patched after: $(median < new.ms)"
[ ! -s unpatched ] || fail "in service without the patch: $(sort -u unpatched)"
! has_event GateTimedOut 'goes into service' || fail 'a gate has timed out'
await is new completed
suture fleet acknowledge --reason 'The volume was deleted.' > /dev/null
holds '.warnings // [] | length == 0' exposure
