# The verdicts for stock daemons, with Debian's real archives and its real update of pgbouncer.
# shellcheck shell=bash disable=SC2034,SC2154
parts=(up_to_date life_cycle)
old=1.18.0-1+deb12u1 cve=CVE-2026-6664

up_to_date() {
  machines start solo
  types root@solo 'systemctl is-active pgbouncer nginx redis-server ssh cron rsyslog unattended-upgrades | uniq -c' 0 '7 active'
  types ann@solo 'sudo suture fix --dry-run' 0
}

# Usage: verdict STATE EXIT
verdict() {
  types root@solo 'suture fix pgbouncer --dry-run --json > scan.json' "$2"
  types root@solo "jq -c '[.verdicts[] | select(.id == \"$cve\").state], .gaps' scan.json" 0 "[${1:+\"$1\"}] []"
}

life_cycle() {
  types root@solo "apt-get -qq install --allow-downgrades pgbouncer=$old > /dev/null" 0
  verdict open 3
  types ann@solo 'sudo suture fix pgbouncer --yes --probation 2s' 0 "$cve"
  verdict patched 0
  # An operator who postpones restarts has such a policy.
  types root@solo 'printf "#!/bin/sh\nexit 101\n" | install /dev/stdin /usr/sbin/policy-rc.d; apt-get -qq upgrade > /dev/null' 0
  verdict patched 0
  types ann@solo 'sudo suture fix --undo' 0
  verdict open 3
  types root@solo 'systemctl restart pgbouncer' 0
  verdict '' 0
  types ann@solo 'sudo suture fix --dry-run' 0
}

machines make pgbouncer nginx redis-server openssh-server cron rsyslog unattended-upgrades python3-gi jq
