# A fleet's server on this machine, and its people.
# shellcheck shell=bash disable=SC2034

# Usage: person NAME   Makes the keys NAME and NAME.pub.
person() {
  mkdir "$WORK/$1.home"
  suture key new -o "$WORK/$1" --no-passphrase --comment "$1" > /dev/null
}

# Usage: by NAME COMMAND...   Runs the command with that person's login. Without `by`, ann runs it.
by() { HOME=$WORK/$1.home "${@:2}"; }

# Usage: team [INIT_OPTION...]   Starts the server without a builder, and logs in ann and rob. Sets $NODE_TOKEN and $PERSON_TOKEN.
team() {
  person ann
  person rob
  exits 0 suture init --json --me ann --key "$WORK/ann" --reviewer "$WORK/rob.pub" --listen 127.0.0.1:7443 --no-builder "$@"
  NODE_TOKEN=$(token_in .node_line) PERSON_TOKEN=$(token_in .person_line)
  exits 0 by rob suture join "$PERSON_TOKEN" --key "$WORK/rob"
}

# Usage: token_in KEY   Prints the token of a join line in the last output.
token_in() { jq --raw-output "$1"' | split(" ") | last' <<< "$OUT"; }

# Usage: rehearsal_copy PROGRAM   Starts a daemon in a sandbox like that of a rehearsal, which lasts until the end. Sets $COPY.
rehearsal_copy() {
  local starter
  starter=$(mktemp -d)/suture
  cp "$(which unshare)" "$starter"
  # shellcheck disable=SC2016
  "$starter" --fork unshare --net --mount sh -ec \
    'ip link set lo up; mount -t tmpfs tmpfs /run; install -D /dev/null /run/rehearsal/suture; exec "$0"' "$1" &
  eventually pgrep --parent $! --exact "$1"
  COPY=$(pgrep --parent $!)
  disown
  eventually nsenter --target "$COPY" --net bash -c ': < /dev/tcp/127.0.0.1/7001'
}
