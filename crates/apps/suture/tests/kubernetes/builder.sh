#!/usr/bin/env bash
# The chart's builder pulls a pod's program and proposes its fix. Its image borrows the tools of this machine.
. "$(dirname "$0")/store.sh"
begin 1
publish_store
cp -rL "$(go env GOROOT)" toolchain
mkdir -p tools/{usr,opt,tmp,root,etc,var/tmp} && ln -s usr/{bin,sbin,lib,lib64} tools && ln image/usr/bin/suture tools/opt
cp -a /etc/{alternatives,passwd,group,os-release} tools/etc && cp --parents /etc/ssl/certs/ca-certificates.crt tools
cluster image suture-builder:test tools /opt/suture > /dev/null
cat > builder.yaml << END
builder:
  enabled: true
  args: [--advisories, $WORK/advisories, --soak, 1s, --every, 5s]
  env:
    - { name: PATH, value: "$WORK/toolchain/bin:/opt:/usr/bin:/usr/sbin" }
    - { name: GOPROXY, value: "$GOPROXY" }
    - { name: GOSUMDB, value: "off" }
    - { name: SUTURE_PLAIN_REGISTRIES, value: "$REGISTRY" }
  volumes: [{ name: usr, hostPath: { path: /usr } }, { name: work, hostPath: { path: $WORK } }, { name: hosts, hostPath: { path: /etc/hosts } }]
  volumeMounts: [{ name: usr, mountPath: /usr }, { name: work, mountPath: $WORK }, { name: hosts, mountPath: /etc/hosts }]
END
kubectl run store --image "$REGISTRY/store:old" > /dev/null
install_suture --values builder.yaml
PATIENCE=600 await holds 'tostring | test("waits for a reviewer|has no live patch")' exposure
approve
await says store new
await is store-answer-1.0.1 completed

say 'the fixed image'
kubectl set image pod/store "store=$REGISTRY/store:new" > /dev/null
await holds 'tostring | contains("the patch retired")' fleet log
await has_event PatchRetired 'the image has the fix'
counts 0 0 0
