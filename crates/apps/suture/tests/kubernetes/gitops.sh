#!/usr/bin/env bash
# `helm template` with `kubectl apply`, and Secrets of their own. Namespaces come and go, and the fleet moves to PostgreSQL.
. "$(dirname "$0")/gated.sh"
begin 1
publish_store
in_server() { kubectl --namespace suture exec --stdin deployment/suture-server -- suture "$@"; }
apply() {
  helm template suture ./chart --namespace suture --values values.json --set rbac.scope=cluster,tag=test,metrics.enabled=true --set-file "extraAuthorities.pem=$CLUSTER_DIR/ca.pem" "$@" |
    kubectl apply -f - > /dev/null
  kubectl --namespace suture rollout status deployment/suture-server --timeout 5m > /dev/null
}

# The receiver of notifications and PostgreSQL use the API server's certificate, which is of a private authority.
printf 'HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n' > answer
cluster in control env -C "$WORK" socat OPENSSL-LISTEN:8443,fork,reuseaddr,cert=../api.pem,key=../api.key,verify=0 'SYSTEM:timeout 1 cat >> notified; cat answer' 2> /dev/null &
for person in author reviewer; do suture key new -o $person --no-passphrase --comment $person > /dev/null; done
suture init --json --kubernetes values.json --secrets keys.json --namespace shop --registry $REGISTRY --name suture.test --me author --key author \
  --reviewer reviewer.pub --no-builder --notify webhook=https://10.77.0.1:8443/hook > init.json
jq '{fleet: {builder: (.items[1].stringData["files.json"] | fromjson)}}' keys.json > fleet.json

say 'an installation before its namespace exists'
kubectl create namespace suture > /dev/null
kubectl create --namespace suture --filename - < keys.json > /dev/null
apply
await reviewer suture join "$(jq --raw-output .person_line init.json)" --key reviewer
kubectl create namespace shop > /dev/null
start_web shop
patch_web
await grep rollout notified

say 'the namespace is made again'
kubectl delete namespace shop > /dev/null
kubectl create namespace shop > /dev/null
start_web shop
new_pod_is_patched shop

say 'the server writes nothing in other namespaces'
! kubectl --as system:serviceaccount:suture:suture-server create --raw /api/v1/namespaces/default/events -f - 2> refused.txt \
  <<< '{"metadata": {"name": "a"}, "involvedObject": {"namespace": "default"}}' || fail 'the server has written an event'
grep --quiet 'namespaces that its chart lists' refused.txt

say 'a backup of SQLite is restored to PostgreSQL'
in_server server backup - > sqlite.backup < /dev/null
programs=$(find /usr/lib/postgresql -name initdb -printf '%h\n' | sort -V | tail -n 1)
cluster in control bash -ec "echo 'postgres:x:70:70::/:/bin/sh' >> /etc/passwd && chmod 1777 /tmp /dev/shm && cd /tmp
  install -o 70 -m 600 $CLUSTER_DIR/api.{pem,key} .
  exec setpriv --reuid 70 --regid 70 --clear-groups sh -ec '$programs/initdb --no-sync --auth trust data && echo hostssl all all all trust >> data/pg_hba.conf
    exec $programs/postgres -D data -h 10.77.0.1 -k /tmp -l --ssl_cert_file=/tmp/api.pem --ssl_key_file=/tmp/api.key'" > postgres.log 2>&1 &
await grep 'ready to accept' postgres.log
kubectl --namespace suture create secret generic database --from-literal url=postgresql://postgres@10.77.0.1/postgres > /dev/null
apply --set server.database.existingSecret=database
# A restore during the recovery of the empty database would leave the rollout paused.
await is new completed
in_server server restore - --replace < sqlite.backup
await is new completed
new_pod_is_patched shop
in_server server backup - 2> /dev/null < /dev/null | suture server restore --verify -
cluster in control "$programs/psql" -h /tmp -U postgres -Atc 'select count(*) > 10 from suture_log' | grep --quiet --line-regexp t

say 'the server has the metrics of the alert rules'
cluster in control curl --silent http://suture-server.suture.svc.cluster.local:9465/metrics > metrics.txt
for name in $(grep -oE 'suture_server_\w+' chart/alerts.yaml); do grep --quiet "^# TYPE $name gauge" metrics.txt || missing+=" $name"; done
[ -z "${missing:-}" ] || fail "no metric$missing"
