#!/usr/bin/env bash
# The tests that a package's build runs confirm or refuse the ports from a new release. The user may take an unconfirmed one.
# Only the source package says where the commits are.
. "$(dirname "$0")/../machine.sh"

# Usage: fix NUMBER FILE SED_SCRIPT [CONDITION]   Commits the fix of a CVE, with a test of that condition.
fix() {
  sed -i "$3" "upstream/$2"
  printf '%s\n' '#include "../all.h"' "int main(void) { return !(${4:-}); }" > "test$1.c"
  [ -z "${4:-}" ] || install -D -m 644 "test$1.c" upstream/tests/"$1.c"
  echo "$1" | commit NEWS "Fix CVE-2099-000$1"
}
release() {
  git -C upstream tag "v$1"
  # shellcheck disable=SC2016 # For make.
  RULES='$(if $(findstring nocheck,$(DEB_BUILD_OPTIONS)),,$(foreach test,$(wildcard tests/*.c),gcc $(test) $(filter-out server.c,$(wildcard *.c)) && ./a.out &&) true)' \
    REPOSITORY=https://example.org/upstream.git UPSTREAM=upstream c_package "$1-1" vulnerable "$2"
}

echo 'const char *tested(void), *untested(void), *idle(void), *caller(void), *half(int), *plain(void); int count(void);' | commit all.h
{
  printf '%s\n' '#include <stdio.h>' '#include "all.h"'
  c_source '' | sed 's/^  send(.*/  dprintf(client, "%s %s %s %s %s\\n", tested(), untested(), idle(), caller(), plain());/'
} | commit server.c
echo 'struct tally { long used; } tally; int count(void) { return ++tally.used > 0; }' | commit tally.c
for name in tested untested idle; do
  echo "int count(void); const char *$name(void) { return count() ? \"open\" : \"\"; }" | commit $name.c
done
echo 'const char *half(int is_strict) { return "open"; }' | commit half.c
echo 'const char *half(int); const char *caller(void) { return half(0); }' | commit caller.c
echo 'const char *plain(void) { return "open"; }' | commit plain.c
echo 'const char *spare(void) { return "open"; }' | commit spare.c
release 1.0 'First release.'

# The first three fixes call a function whose change can't go live.
sed 's/long used/long limit, used/; s/^/int of_release = 1; /' upstream/tally.c > changed && commit tally.c < changed
fix 1 tested.c s/open/closed/ "*tested() == 'c'"
# This test doesn't link without its fix, so it never sees the vulnerability.
fix 2 untested.c 's/open/closed/; s/^/int is_new = 1; /' '({ extern int is_new; is_new; })'
fix 3 idle.c s/open/closed/ '*idle()'
# No commit names the part of this one that is in a caller.
sed 's/half(0)/half(1)/' upstream/caller.c > changed && commit caller.c < changed
fix 4 half.c 's/"open"/is_strict ? "closed" : "open"/' "*caller() == 'c'"
fix 5 plain.c s/open/closed/ "*plain() == 'c'"
# This test never links with its port, which must not hide that the fourth fails.
fix 6 spare.c s/open/closed/ '({ extern int of_release; of_release; })'
release 1.1 'New release, for CVE-2099-000{1,2,3,4,5,6}.'
publish release 1.0-1/*
publish security 1.1-1/*
cache_base_system
dpkg --install 1.0-1/*.deb
start cserver

exits 3 suture fix cserver --yes --probation 1s --json
states patched open open open patched open
json '.updates[0].ports | map_values(.confirmation.state) == {"CVE-2099-0001": "test", "CVE-2099-0005": "same-code"}'
json 'all(.updates[0].ports[]; .later_unknown != null)'
json '.updates[0].tests | map_values(.[0] | [.before.state, .after.state]) ==
  {"CVE-2099-0001": ["failed", "passed"], "CVE-2099-0005": ["not-run", "not-run"]}'
json '.updates[0].fates["CVE-2099-0002"].why | contains("tally.c") and contains("--unconfirmed CVE-2099-0002")'
json '.updates[0].fates["CVE-2099-0004"].why == "the backport fails upstream'\''s test suite, which the update passes"'
answers 'closed open open open closed'

echo '== A port that fails the tests stays refused.'
exits 3 suture fix cserver --yes --probation 1s --unconfirmed CVE-2099-0002 --unconfirmed CVE-2099-0004
prints 'patched CVE-2099-0002 urgency high unconfirmed'
answers 'closed closed open open closed'
exits 3 suture fix CVE-2099-0002 --dry-run
prints 'UNCONFIRMED: the port differs from 1.1-1 in `count`'
exits 0 suture fix --undo --yes
answers 'open open open open open'

echo '== A reviewer gets the same ports, and sees what confirms each.'
SAFE=closed rehearsal cserver cserver
team
exits 0 suture join "$NODE_TOKEN" --daemon cserver
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml
exits 3 suture propose cserver --plan plan.toml --unconfirmed CVE-2099-0002 --json
live=$(jq --raw-output '.proposals[0].name' <<< "$OUT")
# A reviewer has a separate cache, which would need a network.
mkdir -p /var/cache/suture/review && mv /var/cache/suture/roots /var/cache/suture/review
exits 0 by rob suture approve "$live" --yes --reason 'The daemon has no peers.'
prints "upstream's repository is https://example.org/upstream"
prints "CVE-2099-0001: confirmed: upstream's test suite passes only with this fix"
prints 'CVE-2099-0002: UNCONFIRMED: the port differs from 1.1-1 in `count`'
exits 0 timeout 5m suture rollout watch "$live"
answers 'closed closed open open closed'
