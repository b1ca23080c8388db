#!/usr/bin/env bash
# An ordinary user of the machine can neither hold up root's `fix`, nor change or read what it builds.
. "$(dirname "$0")/../machine.sh"

as_user() { setpriv --reuid 1500 --regid 1500 --clear-groups "$@"; }

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 fixed
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
start goserver

# A recipe counts only if no other user can change it, or the way to it. The list before the question names it.
recipe CVE-2099-0001 example.org/answer 1.0.0 <<< 'edit = [{ file = "source.go", find = ["vulnerable"], replace = "recipe" }]'
file=$RECIPES/CVE-2099-0001.toml
is_ignored() {
  exits 3 suture fix goserver --dry-run --json
  json '.updates[0].recipes == null and (.unchecked | tostring | contains("other users can change it"))'
}
for place in "$file" "$RECIPES"; do
  chmod o+w "$place" && is_ignored
  chmod o-w "$place" && chown 1500 "$place" && is_ignored
  chown 0 "$place"
done
exits 3 suture fix goserver --dry-run
prints "by recipe CVE-2099-0001, $file"
mkdir -m 777 open
mv "$file" open && ln -s "$WORK"/open/*.toml "$file" && is_ignored

# Tools look for settings in all directories above a build.
as_user mkdir "$TMPDIR"/.{cargo,git}
as_user mkfifo "$TMPDIR/.cargo/config"
echo junk | as_user tee "$TMPDIR"/{.cargo/config.toml,go.work,go.mod}

# Earlier releases left this lock readable.
install -m 644 /dev/null /run/suture-setup.lock
exits '[01]' suture fix goserver --yes --probation 1s --json
states patched
answers fixed
for lock in /run/suture-{fix,setup}.lock /var/lib/suture/fix/state/lock; do
  exits 66 as_user flock --nonblock "$lock" true
done
bundles=(/var/lib/suture/fix/bundles/*.bundle)
[ -s "${bundles[0]}" ]
exits 1 as_user cat "${bundles[0]}"

# A command that has to wait says for whom.
exec {held}> /run/suture-fix.lock
flock "$held"
suture fix --undo 2> waiting {held}>&- &
eventually grep -q 'waiting for bash (1) of the user 0' waiting
exec {held}>&-
wait $!
answers vulnerable
