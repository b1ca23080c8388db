# Moves the scenario that sources this file onto a throwaway Debian machine. Needs root.
# Usage: SUTURE=target/debug/suture bash scenarios/NAME.sh
#
# The machine has its own processes, mounts, host name and loopback, and no other network. Its changes to /etc, /opt,
# /tmp, /usr and /var vanish with it. The scenario runs in $WORK, and fails with its first failing command.
# This file has the assertions. The files in machine/ provide packages, programs, advisories and a team.
# shellcheck shell=bash disable=SC2034
set -Eeuo pipefail

if [ $$ != 1 ] || [ -z "${SCENARIO_DIRECTORY:-}" ]; then
  SUTURE=$(realpath -e "${SUTURE:?set it to the program under test}")
  SCENARIO_DIRECTORY=$(mktemp -d -p /tmp)
  export SUTURE SCENARIO_DIRECTORY
  trap 'rmdir "$SCENARIO_DIRECTORY"' EXIT
  # Each look at /proc/net/tcp walks a table of sockets. Since Linux 6.1, a namespace can give its children small ones.
  SMALL_TABLES='echo 128 2> /dev/null > /proc/sys/net/ipv4/tcp_child_ehash_entries || true'
  export SMALL_TABLES
  unshare --net sh -c "$SMALL_TABLES"'; exec "$@"' sh \
    unshare --pid --mount --net --uts --ipc --fork --kill-child --mount-proc bash "$(realpath "$0")" "$@" < /dev/null
  exit
fi
WORK=$SCENARIO_DIRECTORY

fail() {
  echo "FAILED at line ${BASH_LINENO[-2]} of ${0##*/}: $*" >&2
  find /var/log /var/{cache,lib}/suture* -maxdepth 3 -name '*.log' ! -name dpkg.log -size +0 -exec tail -v -n 15 {} + >&2 || true
  exit 1
}
trap 'fail "$BASH_COMMAND"' ERR

# Usage: exits STATUS COMMAND...   STATUS may be a pattern, such as '[13]'. Sets $OUT and $ERRORS.
exits() {
  local status=0 line=${*:2}
  echo "[$SECONDS s] \$ ${line:0:120}"
  "${@:2}" > "$WORK/.out" 2> "$WORK/.errors" || status=$?
  OUT=$(< "$WORK/.out") ERRORS=$(< "$WORK/.errors")
  cat "$WORK/.errors" "$WORK/.out"
  # shellcheck disable=SC2053
  [[ $status == $1 ]] || fail "the exit code is $status, not $1"
}

# Usage: json FILTER   The jq filter must be true for the output of the last `exits`.
json() { [ -n "$OUT" ] && jq --exit-status "$1" <<< "$OUT" > /dev/null || fail "the output doesn't satisfy: $1"; }

# Usage: prints TEXT, omits TEXT   Both search all that the last `exits` has printed, however its lines are wrapped.
prints() { has_printed "$1" || fail "the output lacks: $1"; }
omits() { ! has_printed "$1" || fail "the output has: $1"; }
has_printed() { [[ $(tr -s ' \n' ' ' <<< "$OUT $ERRORS") == *"$1"* ]]; }

# Usage: eventually COMMAND...   Repeats the command until it succeeds, or an assertion until it holds.
eventually() {
  local deadline=$((SECONDS + 300))
  until ("$@") > "$WORK/.attempt" 2>&1; do
    ((SECONDS < deadline)) || fail "never succeeded: $*: $(< "$WORK/.attempt")"
    sleep 0.3
  done
}

# Usage: [PORT=7001] start COMMAND...   Starts a daemon, and waits until it listens. Sets $PID.
start() {
  "$@" >> /var/log/daemon.log 2>&1 &
  PID=$!
  disown
  eventually listens
}
listens() { [ -n "$(ss -Hltn "sport = ${PORT:-7001}")" ]; }

# Usage: stop [PID]
stop() {
  kill -KILL "${1:-$PID}"
  eventually test ! -e "/proc/${1:-$PID}"
}

# Usage: [PORT=7001] answers TEXT   The daemon must answer a connection with this line.
answers() {
  local line=''
  read -r -t 60 line < "/dev/tcp/127.0.0.1/${PORT:-7001}" || true
  [ "$line" = "$1" ] || fail "the daemon answers \`$line\`, not \`$1\`"
}

# A JVM's socket in /tmp is named after its pid, which a JVM of another machine may have too.
# The directories that the environment or this script's path lead into stay visible.
isolate_tmp() {
  local directory
  mount -t tmpfs -o mode=1777 tmpfs "$WORK"
  while read -r directory; do
    [ ! -d "$directory" ] || [ "$directory" = "$WORK" ] || mount --rbind --mkdir "$directory" "$WORK/${directory#/tmp/}"
  done < <({ env && echo "=$0"; } | tr '=:' '\n' | grep -oE '^/tmp/[^/]+' | sort -u)
  mount --no-mtab --move "$WORK" /tmp
  mkdir "$WORK"
}

isolate_files() {
  local directory layer
  mount -t tmpfs -o mode=755 tmpfs "$WORK"
  for directory in /etc /opt /usr /var; do
    layer=$WORK/.layers$directory
    mkdir -p "$layer"/{upper,work}
    mount -t overlay -o "lowerdir=$directory,upperdir=$layer/upper,workdir=$layer/work" overlay "$directory"
  done
  for directory in /run /var/log /etc/{apt,suture} /var/{cache,lib}/{apt,suture} /var/lib/dpkg/{triggers,updates}; do
    mkdir -p "$directory"
    mount -t tmpfs -o mode=755 tmpfs "$directory"
  done
  mkdir "$WORK"/{bin,home} /var/lib/suture/{advisories,sources}
  mkdir -m 1777 "$WORK/tmp"
  ln -s "$SUTURE" "$WORK/bin/suture"
}

# The real machine may prefer the libraries of a newer compiler, which a scan would show as gaps.
use_packaged_libraries() {
  local packaged library
  packaged=$(grep -m 1 -E '/libstdc\+\+\.so\.6\.[0-9.]+$' /var/lib/dpkg/info/libstdc++6:amd64.list)
  for library in "${packaged%.so.*}".so.6.*; do [ "$library" = "$packaged" ] || rm "$library"; done
  /sbin/ldconfig -f /dev/null
}

isolate_environment() {
  unset "${!CARGO@}" "${!SUTURE_@}" "${!XDG_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
  unset GOFLAGS JAVA_TOOL_OPTIONS LD_LIBRARY_PATH MAKEFLAGS RUSTFLAGS SSH_AUTH_SOCK
  # The toolchains and Go's compiled standard library stay those of the real user.
  export RUSTUP_HOME=${RUSTUP_HOME:-$HOME/.rustup} GOCACHE=${GOCACHE:-$HOME/.cache/go-build}
  export HOME=$WORK/home TMPDIR=$WORK/tmp SUTURE_STATE_DIR=$WORK/state PATH=$WORK/bin:$PATH:/usr/sbin
  export SUTURE_BUILDINFO_URL=file:$WORK/records SUTURE_SNAPSHOT_URL=file:$WORK/snapshots
}

umask 022
isolate_tmp
isolate_files
use_packaged_libraries
isolate_environment
# A caller that has made the namespaces itself may have kept the real network.
sh -c "${SMALL_TABLES:-}"
ip link set lo up
hostname node1
cd "$WORK"
for part in "${BASH_SOURCE[0]%.sh}"/*.sh; do
  # shellcheck disable=SC1090
  . "$part"
done
