# memcached, with updates that are made for this test. Its library libevent gets the real update of Debian.
# shellcheck shell=bash disable=SC2034,SC2154
. scripts/short-way/stock.bash

unit=memcached port=11211 nodes=4 cve=CVE-2099-0001 parts=(machine start_scripts container library team proposal people next_update departure)
publish() { machines publish memcached "$1" proto_text.c "s|\"VERSION |&fix$1 |"; }
is_up() { answers "$1" $port 'version\r\nquit\r\n' VERSION; }
has_fix() { answers "$1" $port 'version\r\nquit\r\n' "fix$2"; }

start_scripts() {
  boot slow
  types root@slow "systemd-run --quiet --unit late sh -c 'sleep 4; exec memcached -u nobody -p 11212'; suture fix late --dry-run" 3 "$cve"
  types root@slow "systemd-run --quiet --unit never sh -c 'sleep 600; exit'; suture fix never --dry-run" 1 'script'
  types root@slow 'suture fix --dry-run' 3 'script'
  machines stop
}

# Its machine has no systemd.
container() {
  machines start ship plain
  machines run root@ship 'setsid bwrap --ro-bind /srv/container / --proc /proc --dev /dev memcached -u nobody > /dev/null 2>&1 < /dev/null &'
  soon is_up ship
  types ann@ship 'sudo suture fix --yes --json --probation 2s' 0 '"packages":[]' '"state":"live"'
  has_fix ship 1 || fail 'the daemon in the container lacks the fix'
  machines stop
}

library() {
  boot behind
  types root@behind 'apt-get -qq install --allow-downgrades libevent-2.1-7=2.1.12-stable-8 > /dev/null && systemctl restart memcached' 0
  types ann@behind 'sudo suture fix memcached --yes --probation 2s' 3 'patched CVE-2026-63379' 'open CVE-2026-63388'
  types ann@behind 'sudo suture ps --name memcached' 0 'on in libevent' 'on in memcached'
  has_fix behind 1 || fail 'the daemon lacks the fix'
  machines stop
}

machines make memcached
publish 1
