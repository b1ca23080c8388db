# Imitations of the tools of other distributions.
# shellcheck shell=bash

# Usage: limit_bwrap LIMIT...   Replaces bubblewrap by one with these limits.
#   old: version 0.6, without --size.  profile: its children get no capabilities.  restricted: only root can run it.
limit_bwrap() {
  [ -e /usr/bin/bwrap.real ] || mv /usr/bin/bwrap /usr/bin/bwrap.real
  { echo '#!/bin/bash' && echo "limits='$*'" && cat; } << 'END' | install /dev/stdin /usr/bin/bwrap
[[ $limits != *restricted* || $UID = 0 ]] || { echo 'bwrap: setting up uid map: Permission denied' >&2; exit 1; }
words=()
while [ $# -gt 0 ]; do
  [[ $limits != *old* || $1 != --size ]] || { echo 'bwrap: Unknown option --size' >&2; exit 1; }
  if [[ $limits = *profile* && $1 = --cap-add ]]; then shift; else words+=("$1"); fi
  shift
done
exec /usr/bin/bwrap.real "${words[@]}"
END
}

# Usage: in_pod COMMAND...   Runs the command with the capabilities of the chart's builder, and a container's masks on /proc.
in_pod() {
  local usual=+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service,+sys_chroot,+setfcap
  unshare --mount sh -ec 'mount --bind /dev/null /proc/keys; mount --bind -o ro /proc/sys /proc/sys; exec "$@"' sh \
    setpriv "--bounding-set=-all,$usual,+sys_admin,+net_admin,+sys_ptrace" "$@"
}

# Usage: as_user COMMAND...   Runs the command as an ordinary user, who finds a copy of Suture in PATH.
as_user() {
  [ -e /usr/local/bin/suture ] || ln "$SUTURE" /usr/local/bin/suture 2> /dev/null || cp "$SUTURE" /usr/local/bin/suture
  setpriv --reuid=1500 --regid=1500 --clear-groups env -i PATH=/usr/local/bin:/usr/bin:/bin HOME=/nonexistent "$@"
}
