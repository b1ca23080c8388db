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
