# The machine's advisories, in OSV's format.
# shellcheck shell=bash
ADVISORIES=/var/lib/suture/advisories

# Usage: [EDIT=JQ_FILTER] advisory ID ECOSYSTEM PACKAGE INTRODUCED [FIXED]
advisory() {
  jq --null-input --arg id "$1" --arg ecosystem "$2" --arg name "$3" --arg introduced "$4" --arg fixed "${5:-}" '{
    $id,
    modified: (now | todate),
    summary: "Wrong answer in \($name)",
    affected: [{
      package: {$ecosystem, $name},
      ranges: [{type: "ECOSYSTEM", events: [{$introduced}, ({$fixed} | select(.fixed != ""))]}]
    }]
  } | '"${EDIT:-.}" > "$ADVISORIES/$1.json"
}
