#!/usr/bin/env bash
# The agent takes its settings from a directory with mode 0777 only if that is a ConfigMap's volume.
. "$(dirname "$0")/../machine.sh"

mkdir -p volume/..1 mounted
printf '%s\n' 'version = 1' 'folder = "/tmp"' > volume/..1/agent.toml
ln -s ..1 volume/..data
ln -s ..data/agent.toml volume
chmod 777 volume
mount --bind -o ro volume mounted

exits 0 suture agent --check --settings mounted/agent.toml
exits 2 suture agent --check --settings volume/agent.toml
prints 'others may write'
chown --no-dereference nobody volume/..data
exits 2 suture agent --check --settings mounted/agent.toml
prints 'others may write'
