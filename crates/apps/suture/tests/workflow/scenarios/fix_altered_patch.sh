#!/usr/bin/env bash
# An update alters an earlier patch so that it can't go live, as those of glibc do. Its new patch goes live all the same.
. "$(dirname "$0")/../machine.sh"

# Usage: add_patch NAME FILE SED_SCRIPT
add_patch() {
  sed "$3" "upstream/$2" | diff -u --label "a/$2" --label "b/$2" "upstream/$2" - > "patches/$1" || [ $? = 1 ]
  env -C patches ls --ignore series > patches/series
}

mkdir upstream patches
{
  printf '%s\n' '#include <stdio.h>' 'const char *checked(void), *counted(void);'
  c_source '' | sed 's/^  send(.*/  dprintf(client, "%s %s\\n", checked(), counted());/'
} > upstream/server.c
echo 'const char *checked(void) { return "open"; }' > upstream/checks.c
echo 'struct state { long used; } state; const char *counted(void) { return state.used++ < 0 ? "" : "old"; }' > upstream/state.c
export UPSTREAM=upstream PATCHES=patches
add_patch stable.diff state.c 's/"old"/"open"/'
c_package 1.0-1 vulnerable 'First release.'
add_patch stable.diff state.c 's/long used/long limit, used/; s/"old"/"closed"/'
add_patch CVE-2099-0001.patch checks.c 's/"open"/"closed"/'
c_package 1.0-2 vulnerable $'Fix CVE-2099-0001.\n  * Update stable.diff for CVE-2099-0002.'
publish release 1.0-1/*
publish security 1.0-2/*
cache_base_system
dpkg --install 1.0-1/*.deb
start cserver

# A commit that the tracker names may be another part of the fix, inside the altered patch.
mkdir $ADVISORIES/CVE
printf 'CVE-2099-0001\n\t- cserver 1.0-2\n\tNOTE: Fixed by: https://example.org/missing/commit/%040d\n' 1 > $ADVISORIES/CVE/list
git config --system "url.file://$WORK/.insteadOf" https://example.org/
exits 3 suture fix cserver --yes --probation 1s --json
states open open
json '.updates[0].fates["CVE-2099-0001"].why | contains("be fetched")'
rm $ADVISORIES/CVE/list

exits 3 suture fix cserver --yes --probation 1s --json
states patched open
json '.updates[0].fates["CVE-2099-0002"].why | contains("changes or drops the patch stable.diff") and contains("state")'
answers 'closed open'
