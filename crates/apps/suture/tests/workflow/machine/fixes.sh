# Upstream's commits, and recipes.
# shellcheck shell=bash
RECIPES=/var/lib/suture/sources/recipes

# Usage: commit PATH [SUBJECT] < CONTENT   Commits a file to a local mirror of https://example.org/upstream.
commit() {
  git init --quiet --initial-branch=main "$WORK/upstream"
  git config --system "url.file://$WORK/.insteadOf" https://example.org/
  install -D -m 644 /dev/stdin "$WORK/upstream/$1"
  git -C "$WORK/upstream" add .
  git -C "$WORK/upstream" -c user.name=test -c user.email=test@example.org commit --quiet --message "${2:-Change $1}"
}

# Publishes an advisory that refers to the last commit.
linked_advisory() {
  EDIT=".references = [{type: \"FIX\", url: \"https://example.org/upstream/commit/$(git -C "$WORK/upstream" rev-parse HEAD)\"}]" advisory "$@"
}

# Usage: recipe ID COMPONENT VERSION < OTHER_KEYS
recipe() {
  mkdir -p $RECIPES
  printf '%s\n' 'version = 1' "advisory = '$1'" "component = '$2'" "serves = ['$3']" {author,summary,existing}" = 'A test.'" "$(cat)" > "$RECIPES/$1.toml"
}

# Usage: states STATE...   The verdicts of the last `exits`, in the order of their ids.
states() { json "[.verdicts | sort_by(.id)[].state] | join(\" \") == \"$*\""; }
