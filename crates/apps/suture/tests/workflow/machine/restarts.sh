# A supervisor for a machine without systemd.
# shellcheck shell=bash

# Usage: supervised COMMAND...   Starts a daemon, and makes the command `respawn`, which restarts it.
supervised() {
  install /dev/stdin "$WORK/bin/respawn" << END
#!/bin/bash
[ ! -e /run/daemon.pid ] || kill -KILL "\$(< /run/daemon.pid)"
while [ -n "\$(ss -Hltn 'sport = 7001')" ]; do sleep 0.1; done
cd "$WORK"
setsid ${*@Q} >> /var/log/daemon.log 2>&1 &
echo \$! > /run/daemon.pid
END
  respawn
  eventually listens
  PID=$(< /run/daemon.pid)
}

# Fails if the daemon is no longer the process $PID.
same_process() { [ "$(< /run/daemon.pid)" = "$PID" ] || fail 'the daemon was restarted'; }

# Usage: needs_restart ID COMPONENT VERSION   Spares the builds that would show that a fix can't go live.
needs_restart() {
  recipe "$@" <<< "needs_restart = 'A test.'"
  sed -i '/^summary/d; /^existing/d' "$RECIPES/$1.toml"
}
