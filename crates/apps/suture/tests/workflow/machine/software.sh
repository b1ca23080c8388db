# What a scan and the agent know about a process.
# shellcheck shell=bash

# Usage: identified FILTER   The jq filter must be true for the service of $PID.
# In it, `file(NAME)` is a loaded file, `versions` are that file's components, and `gaps` are the subjects of all gaps.
identified() {
  OUT=$(suture agent worker <<< "{\"software\": {\"pids\": [$PID], \"bundles\": \"$WORK\"}}" | jq --compact-output 'flatten[0]')
  jq --compact-output 'del(.files[].linked)' <<< "$OUT"
  json 'def file($name): .files[] | select(.path | endswith("/" + $name));
    def versions: [.components[] | "\(.name) \(.version)"];
    def gaps: [(., .files[]).gaps[]?.subject]; '"$1"
}

# Usage: rehearsal SUBJECT COMMAND FILE...   Offers a rehearsal file with a probe, for a daemon that needs these files.
rehearsal() {
  install -D /dev/stdin "/var/lib/suture/sources/$1.rehearsal.toml" << END
version = 1
start = "$2"
copy = $(jq --null-input '$ARGS.positional' --args "${@:3}")
ready = "ss -Hltn | grep 7001"
load = "bash -c 'cat < /dev/tcp/127.0.0.1/7001'"
probe = "bash -c 'grep ${SAFE:-fixed} < /dev/tcp/127.0.0.1/7001'"
compare = { time_ratio = 1000, memory_ratio = 1000 }
END
}

# Usage: without PROGRAM... -- COMMAND...   Runs the command with a PATH that lacks these programs.
without() {
  local links directory
  links=$(mktemp -d)
  for directory in ${PATH//:/ }; do
    [ ! -d "$directory" ] || find "$directory/" -mindepth 1 -maxdepth 1 -exec cp -sn -t "$links" {} + 2> /dev/null || true
  done
  while [ "$1" != -- ]; do rm -f "$links/$1" && shift; done
  PATH=$links "${@:2}"
}
