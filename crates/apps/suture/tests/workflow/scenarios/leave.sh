#!/usr/bin/env bash
# `leave` retires the node, removes only what `join` wrote, and refuses while a member needs its agent.
released=$(realpath "$(dirname "$0")/../../../../../../fixtures/released")
. "$(dirname "$0")/../machine.sh"

state=/var/lib/suture/agent unit=/etc/systemd/system/suture-agent.service
join() { exits 0 suture join "$NODE_TOKEN" --daemon sleep --json && NODE=$(jq --raw-output .node <<< "$OUT"); }
is_retired() { exits 0 suture fleet nodes --json && json ".nodes[] | select(.name == \"$NODE\") | .state == \"retired\""; }
files() { find /etc/suture /var/{cache,lib}/suture /usr/local/bin/suture /etc/systemd/system/suture* 2> /dev/null | sort || true; }
stop_agent() { systemctl disable --now suture-agent; }

exits 0 suture leave
prints 'has nothing of'
sleep infinity &
team

# From here on, the machine is a node only, with a stand-in for systemd.
mv /var/lib/suture-server "$WORK/server"
rm /usr/local/bin/suture /var/lib/suture/copied-program
rm -r /var/lib/suture-builder
stop "$(< /run/suture-server.pid)"
server() { PORT=7443 start suture server --settings "$WORK/server/server.toml"; }
server
mkdir -p /run/systemd/system /etc/systemd/system/multi-user.target.wants
install /dev/stdin bin/systemctl << 'END'
#!/bin/bash
echo "$*" >> /var/log/systemctl.log
[ "$1" != daemon-reload ] || exit 0
name=${*: -1}.service
file=/etc/systemd/system/$name link=/etc/systemd/system/multi-user.target.wants/$name
[ -e "$file" ] || exit 1
[ "$1" != enable ] || ln -sf "$file" "$link"
[ "$1" != disable ] || rm -f "$link"
if [[ $1 =~ restart|disable ]] && [ -e "/run/$name" ]; then
  kill "$(< "/run/$name")" && flock /var/lib/suture/agent/lock rm "/run/$name"
fi
if [[ $* =~ restart|'enable --now' ]]; then
  setsid sh -c "echo \$\$ > /run/$name && exec $(sed -n 's/^ExecStart=//p' "$file")" >> /var/log/journal.log 2>&1 &
  # The caller kills what is left of this process group.
  until [ -s "/run/$name" ]; do sleep 0.05; done
fi
END

# `join` names all that it installs, and `leave` restores the machine.
before=$(files)
exits 0 suture join "$NODE_TOKEN" --daemon sleep --dry-run --json
prints "$unit the enabled unit"
announced=$(jq --compact-output '[.installs[].path] | sort' <<< "$OUT")
[ "$(files)" = "$before" ]
join
exits 0 suture leave --dry-run --json
json "([.files[] | select(.action == \"remove\") | .path] | sort) == $announced and .units == [\"suture-agent\"]"
exits 2 suture leave
exits 2 script --quiet --return --command 'suture leave' /dev/null <<< n
exits 0 suture agent status
exits 0 script --quiet --return --command 'suture leave' /dev/null <<< y
prints "the server has retired $NODE"
diff <(files) <(echo "$before")
[ ! -L /etc/systemd/system/multi-user.target.wants/suture-agent.service ]
[ "$(tail -n 1 /var/log/systemctl.log)" = daemon-reload ]
is_retired
exits 0 suture leave --json
json '.left == false'

# A member whose group has changed its rule keeps its agent. So does a service in the middle of a full update.
join
stop_agent
build=$(suture ps --name sleep --json | jq '.processes[0].builds[0].build_id')
jq ".duties[0].described.deltas[0].old = $build" "$released/fleet-point/orders.json" > $state/fleet/orders.json
exits 4 suture leave --yes --json
json '.error.code == "activated"'
jq '.duties[1] |= (.phase = "started" | .current.generation.serial += 1)' "$released/fleet-update/orders.json" > $state/fleet/orders.json
exits 4 suture leave --dry-run
prints 'installed or rolled back the full update'
echo damaged > $state/fleet/orders.json
exits 2 suture leave --yes
cp "$released/fleet-point/orders.json" $state/fleet
exits 0 suture leave --dry-run
prints 'the old build disagrees with its consensus group'

# The operator's files, an audit log, a package's settings, and whatever a link or a mount leads to all stay.
echo '# Mine.' | tee -a /etc/suture/agent.toml /var/lib/suture/trust/policy/9-mine.cedar /etc/suture/scan.toml $state/notes
sed -i 's/^UMask=.*/UMask=0077/' $unit
echo /etc/suture/agent.toml > /var/lib/dpkg/info/suture.conffiles
mkdir -p elsewhere /var/cache/suture/{drafts,images,indexes,packages/mounted,review,versions}
touch elsewhere/precious
ln -s "$WORK/elsewhere" /var/cache/suture/roots
ln -s "$WORK/elsewhere" /var/cache/suture/review/link
mount --bind elsewhere /var/cache/suture/packages/mounted
suture key new -o log.key --no-passphrase
exits 0 suture audit init $state/channel/audit --origin example.org/audit --key "$WORK/log.key"

# An interruption after the server was told: the second run finishes the job.
mount --bind -o ro $state $state
exits 1 suture leave --yes
prints 'run `suture leave` again'
umount $state
is_retired
SUTURE_AUDIT_DIR=$state/channel/audit exits 0 suture leave --yes --json
json '.server.state == "retired"'
ls elsewhere/precious /etc/suture/scan.toml $state/notes $unit /usr/local/bin/suture /var/cache/suture/{drafts,roots}
grep Mine /etc/suture/agent.toml.saved /var/lib/suture/trust.saved/policy/9-mine.cedar
cmp /etc/suture/agent.toml "$released/../../deploy/agent.toml"
[ ! -e $state/fleet ] && [ "$(cd /var/cache/suture && echo *)" = 'drafts packages roots' ] && [ ! -L /etc/suture/trust ] || fail 'files are left'
SUTURE_AUDIT_DIR=$state/channel/audit exits 0 suture audit show
prints node.leave

# Without its server, the node names the command that is left to run. An earlier release kept no record of its copy.
join
rm /var/lib/suture/copied-program
stop
exits 1 suture leave --yes
prints "suture fleet retire $NODE"
prints 'no record shows that Suture copied it'
[ ! -e $state/fleet ] && [ -e /usr/local/bin/suture ] || fail 'the wrong files are left'
server
exits 0 suture fleet retire "$NODE"
