#!/usr/bin/env bash
# An update is another upstream release that can't go live as a whole. `fix` ports the single fixes that Debian's tracker
# or a commit names, and the build of the release judges them.
. "$(dirname "$0")/../machine.sh"

# Usage: function_of NAME RESULT   Prints a function, with enough room after it for a hunk of its own.
function_of() { printf '__attribute__((noipa)) const char *%s(void) { return %s; }\n\n\n\n\n\n\n\n' "$1" "$2"; }
# Usage: change SUBJECT FILE SED_SCRIPT   Prints the link to the commit.
change() {
  sed "$3" "upstream/$2" > changed
  commit "$2" "$1" < changed
  echo "https://example.org/upstream/commit/$(git -C upstream rev-parse HEAD)"
}

{
  printf '%s\n' '#include <stdio.h>' 'const char *tracked(void), *named(void), *linked(void), *grown(void), *inlined(void), *other(void), *after(void);'
  c_source '' | sed 's/^  send(.*/  dprintf(client, "%s %s %s %s %s %s %s\\n", tracked(), named(), linked(), grown(), inlined(), other(), after());/'
} | commit server.c
{
  echo 'const char *helper(int);'
  function_of tracked 'helper(0)' && function_of named '"open"' && function_of linked '"open"' && function_of other '"old"'
} | commit checks.c
echo 'const char *helper(int is_strict) { return "open"; }' | commit helper.c
{ echo 'struct state { long used; } state;' && function_of grown 'state.used++ < 0 ? "" : "open"'; } | commit state.c
{
  echo 'static const char *mode(int is_strict) { return "open"; }' && function_of unused 0
  printf 'static const char *chosen(void) { return mode(0); }\n\n\n' && function_of inlined 'chosen()'
} | commit modes.c
{
  printf 'volatile int flag;\nstatic const char *level(int is_strict) { return "open"; }\n\n\n\n\n\n\n\n' && function_of before '"old"'
  printf 'static const char *picked(void) { return flag ? "" : level(0); }\n\n\n' && function_of after 'picked()'
} | commit levels.c
echo 'struct tally { long used; } tally; const char *count(int step) { return (tally.used += step) < 0 ? "" : "open"; }' | commit tally.c
{ echo 'const char *count(int);' && function_of counted 'count(1)'; } | commit counted.c
echo '#define LIMIT "open"' | commit limit.h
{ echo '#include "limit.h"' && function_of limit LIMIT; } | commit limit.c
{ echo 'const char *limit(void);' && function_of limited 'limit() ? "open" : ""'; } | commit limited.c
echo '#define OLD_NAME 0' | commit names.h
{ echo '#include "names.h"' && function_of renamed OLD_NAME; } | commit names.c
echo '#define SIZE 8' | commit size.h
{ printf '%s\n' '#include "size.h"' 'char buffer[SIZE];' && function_of last 'buffer + SIZE - 1'; } | commit size.c
{ echo 'const char *last(void);' && function_of sized '*last() ? "" : "open"'; } | commit sized.c
git -C upstream tag REL_1_0
UPSTREAM=upstream c_package 1.0-1 vulnerable 'First release.'

# The first fix relies on an earlier commit that nothing names.
change 'Add a strict mode' helper.c 's/"open"/is_strict ? "closed" : "open"/' > /dev/null
tracked=$(change 'Be strict' checks.c 's/helper(0)/helper(1)/')
change 'Check a link' checks.c '/linked/s/open/closed/' > /dev/null
unrelated=$(change 'Tidy' checks.c 's/"old"/"new"/')
grown=$(change 'Count more' state.c 's/long used/long limit, used/; s/"open"/"closed"/')
# The last one does so too. It is in an inlined function, and by itself leaves the program as it is.
change 'Add another strict mode' modes.c 's/"open"/is_strict ? "closed" : "open"/' > /dev/null
inlined=$(change 'Be stricter' modes.c 's/mode(0)/mode(1)/')
# This one is inlined too, but also changes the function before that.
change 'Add a strict level' levels.c 's/"open"/is_strict ? "closed" : "open"/' > /dev/null
change 'Fix CVE-2099-0007' levels.c 's/level(0)/level(1)/; s/"old"/"new"/' > /dev/null
# This one reaches a change that can't go live, and must not take the others with it.
change 'Add a limit' tally.c 's/long used/long limit, used/' > /dev/null
change 'Fix CVE-2099-0008' counted.c 's/count(1)/count(1) ? "closed" : ""/' > /dev/null
# This one needs a header of a file that stays the same. Another changed header doesn't compile by itself.
change 'Lower the limit' limit.h 's/open/closed/' > /dev/null
for file in names.h names.c; do change Rename $file s/OLD_NAME/NEW_NAME/ > /dev/null; done
change 'Fix CVE-2099-0009' limited.c 's/"open"/limit()/' > /dev/null
# The header that this one needs can't go live, which only a build shows.
change 'Enlarge the buffer' size.h s/8/16/ > /dev/null
change 'Fix CVE-2099-0010' sized.c s/open/closed/ > /dev/null
change 'Fix CVE-2099-0002' checks.c '/named/s/open/closed/' > /dev/null
UPSTREAM=upstream c_package 1.1-1 vulnerable 'New release, for CVE-2099-00{01,02,03,04,05,06,07,08,09,10}.'
publish release 1.0-1/*
publish security 1.1-1/*
cache_base_system
dpkg --install 1.0-1/*.deb
start cserver

exits 3 suture fix cserver --yes --verbose
prints 'no commit of its fixes is known'

echo '== A link that nobody vouches for starts no build.'
EDIT=".references = [{type: \"FIX\", url: \"$unrelated\"}]" advisory CVE-2099-0003 Debian:12 cserver 0 1.1-1
exits 3 suture fix cserver --yes --verbose
prints 'no fix can be located'
prints 'has no tag for 1.1'
omits 'building the package'

echo "== The tag shows the release's commits, and the tracker names others."
git -C upstream tag REL_1_1
mkdir $ADVISORIES/CVE
printf 'CVE-2099-%s\n\t- cserver 1.1-1\n\tNOTE: %s\n\tNOTE: Fixed by: %s (v1.1)\n' \
  0001 "Introduced with: $unrelated" "$tracked" 0004 https://example.org/news "$grown" 0005 https://example.org/news "$inlined" 0006 https://example.org/news "$tracked" > $ADVISORIES/CVE/list
# A link that can't be followed may be the other half of a fix.
EDIT=".references = ([\"$tracked\", \"${tracked/upstream/missing}\"] | map({type: \"FIX\", url: .}))" advisory CVE-2099-0006 Debian:12 cserver 0 1.1-1
# So may a commit of a history that the host doesn't send. The next run asks again.
git -C upstream config uploadpack.allowFilter true
git -C upstream config uploadpackfilter.tree.allow false
exits 3 suture fix cserver --yes --verbose
prints "can't be fetched"
omits 'building the package'
git -C upstream config --unset uploadpackfilter.tree.allow
exits 3 suture fix cserver --yes --probation 1s --json
states patched patched open open patched open patched open patched open
omits 'build 6:'
json '[.updates[].fates[].why // empty] | (.[0] | contains("names its fix")) and (.[1] | contains("state"))'
json '.updates[0].fates["CVE-2099-0008"].why | startswith("with the update'\''s other changes in tally.c, which it needs: `tally`")'
json '.updates[0].fates["CVE-2099-0010"].why | startswith("with the update'\''s other changes in size.h, which it needs: `buffer`")'
answers 'closed closed open open closed old closed'
exits 0 suture fix --undo --yes
answers 'open open open open open old open'
