# The machine's advisories, in OSV's format.
# shellcheck shell=bash
ADVISORIES=/var/lib/suture/advisories

# Usage: [EDIT=JQ_FILTER] advisory ID ECOSYSTEM PACKAGE INTRODUCED [FIXED]
# Single files only add to the archive of their ecosystem, so the first one also makes an archive.
advisory() {
  if [[ $2 != Debian* && ! -e $ADVISORIES/$2.zip ]]; then
    EDIT=. osv OTHER-1 "$2" other 0 > "$WORK/OTHER-1.json"
    zip --quiet --junk-paths --move "$ADVISORIES/$2.zip" "$WORK/OTHER-1.json"
  fi
  osv "$@" > "$ADVISORIES/$1.json"
}

osv() {
  jq --null-input --arg id "$1" --arg ecosystem "$2" --arg name "$3" --arg introduced "$4" --arg fixed "${5:-}" '{
    $id,
    modified: (now | todate),
    summary: "Wrong answer in \($name)",
    affected: [{
      package: {$ecosystem, $name},
      ranges: [{type: "ECOSYSTEM", events: [{$introduced}, ({$fixed} | select(.fixed != ""))]}]
    }]
  } | '"${EDIT:-.}"
}
