# shellcheck shell=bash
# Gives the script that sources this file a real cluster, and a workstation that reaches it. Needs root and cgroup v1.
#
# The workstation has its own processes and mounts. Ports on its loopback lead to the cluster's registry and to Suture's
# server. SUTURE names the program. With KEEP=1, a failed script waits for an hour before it removes the cluster.
set -euo pipefail
PROJECT=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..") SUTURE=$(realpath "$SUTURE") REGISTRY=registry.test:5000
export SUTURE CLUSTER_TOOLS=${CLUSTER_TOOLS:-$PROJECT/target/foreign/cluster}
cluster() { "$PROJECT/scripts/cluster" "$@"; }
if [ $$ != 1 ]; then
  mkdir -p "$CLUSTER_TOOLS"
  flock "$CLUSTER_TOOLS" "$PROJECT/scripts/cluster" tools
  CLUSTER_DIR=$(mktemp -d)/cluster
  export CLUSTER_DIR
  trap 'rm -f "$CLUSTER_DIR/pid"; cluster down; rmdir "${CLUSTER_DIR%/*}"' EXIT
  unshare --pid --fork --kill-child --mount-proc bash "$0" "$@"
  exit
fi

WORK=$CLUSTER_DIR/work LOOPBACK=127.$((1 + RANDOM % 250)).$((RANDOM % 250)).1
export XDG_CONFIG_HOME=$WORK/author.config SUTURE_STATE_DIR=$WORK/state SUTURE_PLAIN_REGISTRIES=$REGISTRY
export PATH=$CLUSTER_DIR/bin:$PATH NO_PROXY=${NO_PROXY:-${no_proxy:-}},registry.test
# shellcheck disable=SC2034
HARDENED='securityContext: { runAsNonRoot: true, runAsUser: 65532, readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] }, seccompProfile: { type: RuntimeDefault } }'

kubectl() { cluster kubectl "$@"; }
helm() { cluster in control env -C "$WORK" helm "$@"; }
reviewer() { XDG_CONFIG_HOME=$WORK/reviewer.config "$@"; }
say() { echo "[$SECONDS s] $*"; }
fail() { echo "FAILED: $*" >&2; exit 1; }

# Usage: [PATIENCE=SECONDS] [PAUSE=SECONDS] await COMMAND...
await() {
  local end=$((SECONDS + ${PATIENCE:-180}))
  until "$@" > "$WORK/awaited" 2>&1; do
    ((SECONDS < end)) || fail "gave up on \`$*\`: $(< "$WORK/awaited")"
    sleep "${PAUSE:-0.5}"
  done
}

explain() {
  echo "FAILED at: $BASH_COMMAND"
  kubectl get pods --all-namespaces -o wide
  kubectl -n suture logs --selector app.kubernetes.io/name=suture --all-containers --tail 15 --ignore-errors
  [ -z "${KEEP:-}" ] || sleep 1h
} >&2

# Usage: relay PORT COMMAND   The command runs in the cluster, and prints the address for each connection.
relay() {
  install /dev/stdin "relay-$1" <<< "#!/bin/bash
exec socat - \"TCP:\$($2):$1\""
  cluster in control socat "UNIX-LISTEN:$WORK/$1.socket,fork" "EXEC:$WORK/relay-$1" 2> /dev/null &
  socat "TCP-LISTEN:$1,bind=$LOOPBACK,fork,reuseaddr" "UNIX:$WORK/$1.socket" 2> /dev/null &
}

# Usage: begin NODES   Also pushes Suture's image, with the content that deploy/Containerfile gives it.
begin() {
  cluster up "$1"
  trap '[ $? = 0 ] || explain' EXIT
  mkdir -p "$WORK"/{image/{usr/bin,etc/ssl/certs},cache,advisories} && cd "$WORK"
  strip -o image/usr/bin/suture "$SUTURE" && ln image/usr/bin/suture "$CLUSTER_DIR/bin"
  cp /etc/ssl/certs/ca-certificates.crt image/etc/ssl/certs
  cluster image suture:test image /usr/bin/suture > /dev/null
  cp -r "$PROJECT/deploy/chart" .
  echo "$LOOPBACK registry.test suture.test" | cat /etc/hosts - > hosts && mount --bind hosts /etc/hosts
  echo 'nameserver 10.77.0.1' > "$CLUSTER_DIR/hosts/control/etc/resolv.conf"
  relay 5000 'echo registry.test'
  relay 7443 'echo suture-server.suture.svc.cluster.local'
  # This cluster has no provisioner of volumes.
  install -d -o 65532 volume
  kubectl apply -f - > /dev/null <<< "{ apiVersion: v1, kind: PersistentVolume, metadata: { name: server },
    spec: { capacity: { storage: 8Gi }, accessModes: [ReadWriteOnce], hostPath: { path: $WORK/volume } } }"
}

# Usage: push_builder   Builds the builder's image of deploy/Containerfile on a Debian 13 from this machine's mirror, and leaves its root in `tools`.
push_builder() {
  local buildah=(buildah --root "$WORK/images" --runroot "$WORK/buildah" --storage-driver vfs) base
  "$PROJECT/scripts/setup" buildah:buildah
  mmdebstrap --quiet --variant=apt trixie debian.tar "$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sort -u | sed -n 1p)"
  base=$("${buildah[@]}" from scratch)
  "${buildah[@]}" add --quiet "$base" debian.tar /
  "${buildah[@]}" commit --quiet --rm "$base" debian > /dev/null
  mkdir package
  tar --create --use-compress-program 'gzip -1' --file package/suture-0-x86_64-linux.tar.gz --directory image/usr --transform s/bin/suture-0-x86_64-linux/ bin
  "${buildah[@]}" build --quiet --isolation chroot --file "$PROJECT/deploy/Containerfile" --build-arg VERSION=0 --build-arg DEBIAN=debian \
    --target builder --output tools package > buildah.log 2>&1 || fail "$(tail buildah.log)"
  rm -r images
  cluster image suture-builder:test tools /usr/bin/suture > /dev/null
}

# Usage: install_suture [OPTION OF HELM]...   The first three commands of the guide.
install_suture() {
  for person in author reviewer; do suture key new -o $person --no-passphrase --comment $person > /dev/null; done
  suture init --json --kubernetes fleet.json --name suture.test --me author --key author --reviewer reviewer.pub --no-builder > init.json
  helm install suture ./chart --namespace suture --create-namespace --values fleet.json --wait \
    --set "namespaces={default},registry=$REGISTRY,tag=test" "$@" > /dev/null
  await reviewer suture join "$(jq --raw-output .person_line init.json)" --key reviewer
}

# Usage: [SPEC=KEY] stateful_set NAME KEYS_OF_THE_CONTAINER   Three hardened pods of the image NAME:old, spread over the nodes.
stateful_set() {
  kubectl apply -f - > /dev/null << END
apiVersion: v1
kind: Service
metadata: { name: $1 }
spec: { clusterIP: None, publishNotReadyAddresses: true, selector: { app: $1 } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: $1 }
spec:
  serviceName: $1
  replicas: 3
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: $1 } }
  template:
    metadata: { labels: { app: $1 } }
    spec:
      ${SPEC:-}
      enableServiceLinks: false
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: { matchLabels: { app: $1 } } }
      volumes: [{ name: data, hostPath: { path: $(install -d -m 777 "$WORK/data" && echo "$WORK/data") } }, { name: temporary, emptyDir: {} }]
      containers:
        - { name: main, image: "$REGISTRY/$1:old", $HARDENED, $2,
            env: [{ name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }],
            volumeMounts: [{ name: data, mountPath: /data }, { name: temporary, mountPath: /tmp }] }
END
}

nats_pods() {
  stateful_set nats 'args: ["--name=$(POD)", --jetstream, "--store_dir=/data/$(POD)", -m=8222, --cluster_name=demo, "--cluster=nats://0.0.0.0:6222",
    "--routes=nats://nats-0.nats:6222,nats://nats-1.nats:6222,nats://nats-2.nats:6222"],
    readinessProbe: { httpGet: { port: 8222, path: /healthz }, periodSeconds: 1, timeoutSeconds: 5 }'
}

# Usage: copy_zookeeper DIRECTORY VERSION
copy_zookeeper() {
  cp "$("$PROJECT/scripts/foreign" maven "org.apache.zookeeper:zookeeper:$2" io.dropwizard.metrics:metrics-core:4.1.12.1 org.xerial.snappy:snappy-java:1.1.10.5)"/*.jar "$1"
}

# Usage: copy_libraries ROOT PROGRAM...
copy_libraries() { ldd "${@:2}" | grep -oE '\s/lib[^ ]*' | sort -u | xargs cp --parents -L -t "$1"; }

address() { kubectl get pod "$1" -o 'jsonpath={.status.podIP}'; }
# Usage: holds FILTER WORD...   Whether the JSON of `suture WORD...` satisfies a filter of jq.
holds() {
  { suture --json "${@:2}" || true; } | jq --null-input --exit-status "input | $1" > /dev/null || { suture "${@:2}"; false; }
}
is() { holds ".state == \"$2\"" rollout status "$1"; }
has_members() { holds "[.nodes[] | select(.state == \"online\" and (.member_of | length) > 0)] | length == $1" fleet nodes; }
# Usage: counts EXPOSED UNKNOWN PATCHED
counts() { holds ".vulnerabilities[0] | [.exposed, .unknown, .patched] == [$1, $2, $3]" exposure; }
vouches_for() { holds "[.statements[].products[]] | length == $1" exposure --openvex; }
in_agent() { kubectl -n suture exec daemonset/suture-agent -c agent -- /usr/bin/suture "$@" 2>&1 || true; }
has_no_server() { [ -z "$(kubectl -n suture get pods --selector app.kubernetes.io/component=server -o name)" ]; }
median() { sort -n | awk '{ all[NR] = $1 } END { print "median " all[int((NR + 1) / 2)] " ms, longest " all[NR] " ms, of " NR }'; }
# Changes when a pod is replaced, or a container restarts.
runs() { kubectl get pods -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'; }

# Usage: sign_by_hand NAME   Makes NAME.bundle of NAME.delta, NAME.patch and NAME.json, without the rehearsal that would stop a bad one.
sign_by_hand() {
  suture case new "$1" --title 'A patch by hand' --program "$1" --cvss-v3 CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N --answer exposed=yes --by author
  suture case classify "$1" --delta "$1.delta" --class 'local:no peer reads this answer' --by author
  rm -f dossier.toml
  suture dossier new "$1.delta" --provenance "$1.json" --case "$1"
  sed -i -E 's/^(mixed_versions|forensics) = .*/\1 = "yes"/; s|^builder = .*|builder = "https://ci.example.org"|
    s/^modified = .*/modified = ["none"]/; s/"\?\?[^"]*"/"only a test"/' dossier.toml
  suture bundle create "$1.delta" --dossier dossier.toml --document "$1.patch" -o "$1.bundle"
  echo '{ "result": "PASSED", "configuration": [], "passedTests": ["none"] }' > rehearsal.json
  jq --join-output .fleet.builder.key fleet.json | install -m 600 /dev/stdin builder
  suture sign --role author --key author "$1.bundle"
  suture sign --role rehearser --key builder --predicate rehearsal.json "$1.bundle"
  suture sign --role reviewer --key reviewer "$1.bundle"
} > /dev/null

# Usage: roll NAME SOAK [BUNDLE]
roll() {
  printf 'version = 1\n[[stage]]\ncount = 1\nsoak = "%s"\n[[stage]]\npercent = 100\nsoak = "0s"\n' "$2" > plan.toml
  suture rollout create "$1" --bundle "${3:-$1}.bundle" --plan plan.toml > /dev/null
  await suture rollout start "$1"
}
