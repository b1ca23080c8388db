#!/usr/bin/env bash
# Rehearsals keep their boundary with bubblewrap 0.6, under Ubuntu's restrictions and in a pod, and `doctor` names the remedies.
. "$(dirname "$0")/../machine.sh"

for version in vulnerable fixed; do
  c_source $version | cc -O2 -g -ffunction-sections -Wl,--emit-relocs -o $version -x c -
done
suture diff --old vulnerable --new fixed -o fix.delta
suture dossier new fix.delta
sed -Ei 's/^(mixed_versions|forensics) = .*/\1 = "yes"/; s/^consensus_class = .*/consensus_class = "local"/
  s|^builder = .*|builder = "https://ci.example.org"|; s/^modified = .*/modified = ["none"]/; s/"\?\?[^"]*"/"answered"/' dossier.toml
suture bundle create fix.delta --dossier dossier.toml -o fix.bundle
chmod 644 fix.bundle

# The only capability is SYS_PTRACE, and each file system has its size.
cat > rehearsal.toml << 'END'
version = 1
copy = ["vulnerable"]
start = "./vulnerable"
ready = "ss -Hltn | grep 7001"
warm_up = '''set -x
test $(id -u) != 0; test $(id -G) = $(id -g); test ! -r /etc/shadow; test ! -w /usr; test ! -w /proc/sys/kernel/core_pattern
test $(grep -cE '^(Cap(Prm|Eff|Bnd):.0*80000|NoNewPrivs:.1)$' /proc/self/status) = 4
test -z "$(ls -l /proc/*/fd/ | grep dossier)"
test $(df --output=size --block-size=1M / /dev/shm | grep -cw 20) = 2'''
load = "bash -c 'cat < /dev/tcp/127.0.0.1/7001' > /dev/null"
probe = "bash -c 'grep fixed < /dev/tcp/127.0.0.1/7001'"
compare = { time_ratio = 1000, memory_ratio = 1000 }
limits.space_mib = 20
END
check() { json "[.checks[] | select(.name == \"$1\") | .status, .remedy // \"\"] | .[0] == \"$2\" and (.[1] | contains(\"$3\"))"; }

exits 0 as_user suture rehearse fix.bundle 7< dossier.toml
limit_bwrap old
exits 0 as_user suture rehearse fix.bundle 7< dossier.toml
limit_bwrap old profile restricted
exits 0 in_pod suture rehearse fix.bundle 7< dossier.toml

# A system of packages lies in root's cache, and its daemon has a low port.
deb cserver 1 'First release.' vulnerable:/usr/bin/cserver
publish release cserver_1_amd64.deb
cache_base_system
cat > packages.toml << 'END'
version = 1
packages = ["cserver"]
start = "cserver 80"
ready = "bash -c ': < /dev/tcp/127.0.0.1/80'"
load = "bash -c 'cat < /dev/tcp/127.0.0.1/80' > /dev/null"
compare = { time_ratio = 1000, memory_ratio = 1000 }
END
exits 0 suture rehearse fix.bundle --settings packages.toml --cache /var/cache/suture

exits 0 in_pod suture doctor --json
json '.ready and ([.checks[].name] | contains(["kernel", "yama", "build-sandbox", "rehearsal-sandbox", "go", "cache-disk"]))'
exits 3 as_user suture doctor --json
check build-sandbox failed sudo
check rehearsal-sandbox failed sudo
exits 1 as_user suture rehearse fix.bundle --json
json '.error | .code == "no-sandbox" and (.help | contains("sudo"))'

mount -t tmpfs -o size=1m tmpfs /var/cache/suture
exits 0 env GOPROXY=off suture doctor --json
check go warning GOSUMDB
check cache-disk warning --cache
rm /etc/os-release /usr/bin/bwrap
printf '%s\n' 'ID="almalinux"' 'VERSION_ID="9.6"' > /etc/os-release
exits 3 suture doctor
prints 'sudo dnf install bubblewrap'
