# The steps for a stock daemon of Debian, which runs under its own unit and with its own settings.
# A scenario gives the variables, and the functions `publish N`, `is_up MACHINE`, `has_fix MACHINE N` and `boot_nodes`.
# shellcheck shell=bash disable=SC2154

boot() { machines start "$1" && soon is_up "$1"; }
boot_nodes() { for ((number = 1; number <= nodes; number++)); do boot "node$number"; done; }

machine() {
  boot solo
  types ann@solo "suture fix $unit" 2 sudo
  types ann@solo 'sudo suture fix nothing-like-it' 4 'no running process'
  types ann@solo "sudo suture fix $cve --dry-run --json" 3 "\"subject\":\"$unit\""
  types ann@solo "sudo suture fix $unit" 2 "$cve" --yes
  types root@solo "systemctl restart $unit; suture fix $unit --dry-run" 3 "$cve"
  soon is_up solo
  ! has_fix solo 1 || fail 'the daemon was patched without an answer'
  types ann@solo "echo y | script -qec 'sudo suture fix $unit --probation 2s' /dev/null" 0 '[y/N]' patched 'apt-get install --only-upgrade'
  has_fix solo 1 || fail 'the daemon lacks the fix'
  types ann@solo "sudo systemctl restart $unit" 0 && soon has_fix solo 1
  machines stop && boot solo && soon has_fix solo 1
  types ann@solo "sudo suture fix $unit --yes --probation 2s" 0 patched
  types ann@solo 'sudo suture fix --undo' 0 'reverted'
  if ! is_up solo || has_fix solo 1; then fail 'the daemon is not as before'; fi
  machines stop
}

# Usage: approves USER N
approves() {
  local number
  types "$1@office" 'suture exposure' 5 'is open' 'waits for a reviewer'
  ! has_fix node1 "$2" || fail 'the patch runs without an approval'
  [ -z "${group:-}" ] || types "$1@office" "suture approve $unit --yes" 5 --reason
  types "$1@office" "suture approve $unit --yes ${group:+--reason 'It only changes what a client is told.'}" 0 'What it touches' 'apply-under-load' assumed 'has started'
  types "$1@office" "suture rollout watch ${said##* } --timeout 10m" 0
  for ((number = 1; number <= nodes; number++)); do has_fix "node$number" "$2" || fail "node$number lacks fix $2"; done
  soon says ann@office 'suture exposure && echo all closed' 'all closed'
}

joins() { types "ann@node$1" "$node_line" 0 "joined as node$1-" ":$port" "${group:+- $group}"; }

team() {
  local number
  founds
  types ann@office 'suture init --reviewer /srv/rob.pub' 2 'has a fleet already'
  types eve@office "$person_line" 5 'none of your keys'
  types rob@office "${person_line%????????}" 2 'cut short'
  types rob@office "$person_line" 0 'logged in as rob'
  boot_nodes
  for ((number = 1; number <= nodes; number++)); do joins $number; done
  types ann@node1 'sudo suture fix' 5 'suture propose'
  types ann@office 'suture exposure' 1 'has not been scanned'
}

proposal() {
  types ann@office "suture propose $unit --risk n/a" 2 'not an answer'
  # The builder works on the same update, and must not take the place of her answer.
  types ann@office "(until suture approve | grep -q $cve; do sleep 0.2; done; sudo suture builder --once --soak 3s) &
    suture propose $unit --soak 3s --risk 'Clients may notice.' || { kill \$!; exit 1; }; wait" 0 'can go live' 'suture approve'
  types ann@office "suture approve $unit --yes" 5 'own patch'
  types rob@office "suture approve $cve --dry-run" 0 "${changed:-fix1}" 'Clients may notice.'
  approves rob 1
}

people() {
  types ann@office 'suture people remove rob' 5 'one person would be left'
  types ann@office 'suture people add /srv/eve.pub && suture people add /srv/eve.pub' 0 'second person'
  ! says root@node1 'cat /etc/suture/trust/root.toml' '"eve"' || fail 'one signature has changed the trust root'
  types rob@office 'suture people add /srv/eve.pub' 0 'ann and rob'
  soon says eve@office "$(grep '^suture join' <<< "$said")" 'logged in as eve'
  types ann@office 'suture people remove rob' 0
  types eve@office 'suture people remove rob' 0 'ann and eve'
  soon says rob@office 'suture approve' 'has left'
  reviewer=eve
  # A node that joins late gets both changes, and the patch that rob has approved.
  boot "node$((++nodes))" && joins $nodes
  soon says "root@node$nodes" 'cat /etc/suture/trust/root.toml' '[[left]]'
  soon has_fix "node$nodes" 1
}

# Usage: proposes_itself N
proposes_itself() {
  types ann@office 'sudo systemctl start suture-builder' 0
  publish "$1" && published=$SECONDS
  soon says ann@office 'suture approve' 'waits for a reviewer'
}

next_update() {
  proposes_itself "${last:-2}"
  types root@office 'systemctl stop suture-builder && suture case list --cases /var/lib/suture-builder/cases' 0 "$unit"
  approves "${reviewer:-rob}" "${last:-2}"
  types root@office 'suture builder --once' 0 'No new security update'
}

departure() {
  types ann@node1 'sudo suture leave' 2 --yes
  types ann@node1 'systemctl is-active suture-agent && sudo suture leave --yes' 0 'retired'
  types root@node1 'systemctl list-unit-files suture\*' 1 '0 unit files'
  types root@node1 'test ! -e /etc/suture/agent.toml && test ! -e /var/lib/suture/agent' 0
  is_up node1 || fail 'the daemon has ended'
  joins 1
}

# No cache has this update. The plain build runs on all CPUs, and without the package's tests.
timing() {
  local proposal
  proposes_itself "$EPOCHSECONDS" && proposal=$((SECONDS - published))
  types root@office "systemctl stop suture-builder; apt-get -qq build-dep $unit > /dev/null; apt-get -qq source $unit > /dev/null" 0
  published=$SECONDS
  types root@office "cd $unit-*/ && DEB_BUILD_OPTIONS=nocheck dpkg-buildpackage --build=binary --no-sign > /dev/null 2>&1" 0
  echo "from the update to its proposal: $proposal s; one build of the package: $((SECONDS - published)) s"
}
