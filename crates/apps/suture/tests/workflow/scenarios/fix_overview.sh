#!/usr/bin/env bash
# Sixty vulnerabilities fit on one screen, with the exploited and the severe ones first. Ctrl-C leaves no download behind.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 fixed
for number in {10..66}; do advisory "CVE-2099-00$number" Go example.org/answer 0 1.0.1; done
EDIT='.summary = "Crash before login \u001b[2J" + "x" * 200 | .database_specific.severity = "CRITICAL"' \
  advisory CVE-2099-0070 Go example.org/answer 0 1.0.1
advisory CVE-2099-0071 Go example.org/answer 0 1.0.1
advisory CVE-2099-0072 Go example.org/answer 0
printf '\xef\xbb\xbf{"vulnerabilities": [{"cveID": "CVE-2099-0071"}]}\r\n' > "$ADVISORIES/known_exploited_vulnerabilities.json"
start goserver
fits() { (($(wc -l <<< "$OUT") <= 23 && $(LC_ALL=C.UTF-8 wc -L <<< "$OUT") <= 120)) && [[ $OUT != *$'\e'* ]]; }
order() { [[ $(grep -oE '^[a-z]+ +CVE-[0-9-]+' <<< "$OUT" | head -n $# | tr -s ' ' : | xargs) == "$*" ]]; }

exits 3 suture fix goserver --dry-run
fits
order open:CVE-2099-0071 open:CVE-2099-0070
prints 'CVE-2099-0071 exploited to build'
prints 'Next: sudo suture fix goserver'
exits 3 suture fix goserver --dry-run --verbose
(($(grep -c CVE-2099 <<< "$OUT") >= 60))

# A download that never ends is in a process group of its own, which Ctrl-C doesn't reach.
mkdir slow scratch
printf '%s\n' '#!/bin/bash' "[[ \$* != *download*v1.0.1 ]] || { echo \$\$ > $WORK/download; exec tail -f /dev/null; }" "exec $(command -v go) \"\$@\"" > slow/go
chmod +x slow/go
PATH=$WORK/slow:$PATH TMPDIR=$WORK/scratch setsid env --default-signal=INT suture fix goserver --yes &
eventually test -s download
kill -INT -- -$!
eventually test ! -e "/proc/$(< download)/exe"
eventually rmdir scratch

exits 3 suture fix goserver --yes --probation 1s
fits
order open:CVE-2099-0072 patched:CVE-2099-0071 patched:CVE-2099-0070
prints 'why no version of example.org/answer has a fix yet'
prints '1 open, 59 patched'
omits 'building with'
answers fixed
