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
