# The verdicts for stock daemons, with Debian's real archives and its real update of libevent, which memcached links.
# shellcheck shell=bash disable=SC2034,SC2154
parts=(up_to_date life_cycle)
old=2.1.12-stable-8 cve=CVE-2026-63379

up_to_date() {
  machines start solo
  types root@solo 'systemctl is-active memcached nginx redis-server ssh cron rsyslog unattended-upgrades postgresql tomcat10 | uniq -c' 0 '9 active'
  soon answers solo 8080 'GET / HTTP/1.0\r\n\r\n' 'It works'
  types ann@solo 'sudo suture fix --dry-run' 0
}

# Usage: verdict STATE EXIT
verdict() {
  types root@solo 'suture fix memcached --dry-run --json > scan.json' "$2"
  types root@solo "jq -c '[.verdicts[] | select(.id == \"$cve\").state], .gaps' scan.json" 0 "[${1:+\"$1\"}] []"
}

life_cycle() {
  types root@solo "apt-get -qq install --allow-downgrades libevent-2.1-7=$old > /dev/null && systemctl restart memcached" 0
  verdict open 3
  # Another vulnerability of this update needs a restart, so the exit code stays 3.
  types ann@solo 'sudo suture fix memcached --yes --probation 2s' 3 "$cve"
  verdict patched 3
  # An operator who postpones restarts has such a policy.
  types root@solo 'printf "#!/bin/sh\nexit 101\n" | install /dev/stdin /usr/sbin/policy-rc.d; apt-get -qq upgrade > /dev/null' 0
  verdict patched 3
  types ann@solo 'sudo suture fix --undo' 0
  verdict open 3
  types root@solo 'systemctl restart memcached' 0
  verdict '' 0
  types ann@solo 'sudo suture fix --dry-run' 0
}

machines make memcached nginx redis-server openssh-server cron rsyslog unattended-upgrades python3-gi jq postgresql tomcat10
