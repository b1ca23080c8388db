# A team and three members of a group, each on a throwaway machine with its own processes and files. All listen on loopback.
# The demo that sources this sets $daemon, and $group if that has another name. It defines `build`, `member ADDRESS` and `elections`. Its arguments are SUTURE and DIRECTORY.
# Only the team's machine returns from this file.
# shellcheck shell=bash disable=SC2154
here=$(dirname "$(realpath "$0")") suture=$(realpath "$1") work=$(realpath -m "$2") name=${3:-}
machine() { unshare --pid --mount --uts --fork --kill-child --mount-proc "$here/run" "$suture" "$work" "$1"; }
if [ -z "$name" ]; then
  rm -rf "$work"/{team,node1,node2,node3}
  mkdir -p "$work"/{bin,team,node1,node2,node3}
  build
  export SUBNET=127.$((1 + RANDOM % 250)).1
  for name in node1 node2 node3; do mkfifo "$work/$name/token"; done
  exec unshare --pid --fork --kill-child --mount-proc "$here/run" "$suture" "$work" all
elif [ "$name" = all ]; then
  for name in node1 node2 node3; do machine $name > "$work/$name/machine.log" 2>&1 & done
  machine team
  exit
fi

cd "$work/$name" || exit
resolver=$(< /etc/resolv.conf)
for top in /etc /var /usr/local/bin; do
  mkdir -p "layers$top"/{upper,work}
  mount -t overlay -o "lowerdir=$top,upperdir=$PWD/layers$top/upper,workdir=$PWD/layers$top/work" overlay $top
done
mount -t tmpfs tmpfs /run
rm -rf /etc/{resolv.conf,suture,apt/sources.list*} /var/{cache,lib}/suture* /var/lib/apt/lists/*
echo "$resolver" > /etc/resolv.conf
install "$suture" /usr/local/bin/suture
hostname "$name"
export SUTURE_STATE_DIR=$PWD/state XDG_CONFIG_HOME=$PWD/author.config PATH=/usr/local/bin:$PATH

if [ "$name" != team ]; then
  member "$SUBNET.${name#node}" 2> daemon.log &
  suture join "$(< token)" --daemon "$daemon" < /dev/null
  wait
  exit
fi

fail() { echo "$daemon demo: $*; the logs are in $work" >&2; exit 1; }
reviewer() { XDG_CONFIG_HOME=$PWD/reviewer.config "$@"; }
token() { jq --raw-output ".$1"' | split(" ") | last' init.json; }
ask() { echo "$1" >&"${CLIENT[1]}" && read -r answer <&"${CLIENT[0]}" || fail 'the client has ended'; }

# Starts the server, and rolls out all live fixes by one `propose` and one `approve`. Sets $rollout to the last, and $before to the elections until the approval.
propose_and_approve() {
  for person in author reviewer; do suture key new -o $person --no-passphrase --comment $person > /dev/null; done
  suture init --json --me author --key author --reviewer reviewer.pub --listen "$SUBNET.9:7443" --no-builder > init.json
  reviewer suture join "$(token person_line)" --key reviewer
  for node in "$work"/node?; do token node_line > "$node/token"; done
  # shellcheck disable=SC2016
  timeout 2m sh -c 'until [ "$(suture fleet nodes | grep -c "node[123].*$0")" = 3 ]; do sleep 1; done' "${group:-${daemon%-*}}" || fail 'a member has not joined'

  read -ra options <<< "${OPTIONS:-}"
  echo "\$ suture propose $daemon"
  # The exit code says that some fixes need a restart, or that some files are not identified.
  suture propose "$daemon" --json --risk 'Clients that send malformed input are disconnected.' "${options[@]}" > proposal.json ||
    [[ $? == [13] ]] || fail "nothing was proposed: $(< proposal.json)"
  # Each jar has its own proposal.
  mapfile -t rollouts < <(jq --raw-output '.proposals[] | select(.progress.failed? | not).name' proposal.json)
  [ ${#rollouts[@]} -gt 0 ] || fail "no live patch was made: $(jq --raw-output '.proposals[].progress.failed?' proposal.json)"
  before=$(elections)
  echo "\$ suture approve $daemon"
  reviewer suture approve "$daemon" --yes --reason 'The fixes reject input before it is replicated.'
  for rollout in "${rollouts[@]}"; do timeout 30m suture rollout watch "$rollout"; done
  suture exposure > exposure.txt || true
  grep " is open" exposure.txt || true
}

# Prints the client's counts, and fails if the group was disturbed.
count() {
  local written failed held=$(($(elections) - before))
  ask count
  read -r written failed <<< "$answer"
  echo "$(grep -c 'is closed.*: 3 patched live' exposure.txt) vulnerabilities closed, $written writes, $failed failed, $held elections"
  ((written > 0 && failed == 0 && held == 0)) || fail 'the group was disturbed'
}
