#!/usr/bin/env bash
# A jar is patched on AlmaLinux 9's glibc, which stands in for UBI's, and the patch retires in a later image.
# A JVM without a writable /tmp gets a true diagnosis.
. "$(dirname "$0")/../../../../../demo/kubernetes/common.sh"
begin 1
mkdir -p root/{etc,jars,tmp}
cp -rL "$("$PROJECT/scripts/foreign" conda sysroot_linux-64=2.34)"/*/sysroot/lib64 root
jdk=$("$PROJECT/scripts/foreign" conda openjdk=21)
"$jdk/bin/jlink" --add-modules java.se,jdk.unsupported,jdk.management --output root/jre
cp -L "$jdk"/lib/lib{z.so.1,gcc_s.so.1,stdc++.so.6} root/lib64
printf 'ID=rhel\nVERSION_ID="9.6"\n' > root/etc/os-release
for version in 3.9.3 3.9.5; do
  rm -f root/jars/* && copy_zookeeper root/jars $version
  cluster image zookeeper:$version root /jre/bin/java -Xmx128m -Dzookeeper.admin.enableServer=false -cp '/jars/*' \
    org.apache.zookeeper.server.ZooKeeperServerMain 2181 /dev/shm > /dev/null
done

# Usage: pod NAME PLACE_OF_ITS_VOLUME
pod() {
  kubectl apply -f - > /dev/null <<< "{ apiVersion: v1, kind: Pod, metadata: { name: $1 }, spec: { volumes: [{ name: own, emptyDir: {} }],
    containers: [{ name: main, image: $REGISTRY/zookeeper:3.9.3, $HARDENED, volumeMounts: [{ name: own, mountPath: $2 }],
      readinessProbe: { tcpSocket: { port: 2181 }, periodSeconds: 1 } }] } }"
  kubectl wait --for condition=Ready --timeout 3m "pod/$1" > /dev/null
}
pod usual /tmp
install_suture
await holds '[.nodes[] | select(.state == "online")] | length == 2' fleet nodes
jq --null-input '{id: "CVE-2025-58457", modified: (now | todate), summary: "The admin server checks too few permissions", affected: [{
  package: {ecosystem: "Maven", name: "org.apache.zookeeper:zookeeper"},
  ranges: [{type: "ECOSYSTEM", events: [{introduced: "3.9.0"}, {fixed: "3.9.4"}]}]}]}' > advisory.json
zip --quiet advisories/Maven.zip advisory.json
suture propose CVE-2025-58457 --json --risk 'Fewer users may take snapshots.' --soak 1s --advisories advisories --cache cache > proposal.json || true
rollout=$(jq --raw-output --exit-status '.proposals[0].name' proposal.json)
reviewer suture approve "$rollout" --yes --cache cache --reason 'No peer uses the admin server.' > /dev/null
await is "$rollout" completed
await counts 0 0 1
holds 'tostring | contains("no package and no record names its version")' exposure

say 'a read-only /tmp'
pod bare /unused
[[ $(in_agent doctor "$(cluster in node-1 pgrep -nx java)" | tr -s ' \n' ' ') = *'its /tmp is read-only'* ]]
await counts 1 0 1
vouches_for 0

say 'a later image'
kubectl delete pod bare > /dev/null
kubectl set image pod/usual "main=$REGISTRY/zookeeper:3.9.5" > /dev/null
has_retired() {
  suture propose --advisories advisories --cache cache || true
  holds 'tostring | contains("the patch retired")' fleet log
}
await has_retired
