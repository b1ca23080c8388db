#!/usr/bin/env bash
# Generated upstream histories: no vulnerability is wrongly closed, and no patch leaves the daemon worse off.
# One daemon links COUNT libraries, whose seeds start at SEED. A library depends on its own seed only.
# KEEP=DIRECTORY keeps the repositories, advisories, answers and Suture's output. It must be outside /etc, /opt, /run, /usr and /var.
[ -z "${KEEP:-}" ] || KEEP=$(realpath -m "$KEEP")
. "$(dirname "$0")/../machine.sh"

# Together, the default seeds have every trait.
SEED=${SEED:-619} COUNT=${COUNT:-14}
histories() { PYTHONPATH=$(dirname "$0")/.. /usr/bin/python3 -B -m histories "$@"; }
ask() { timeout 60 cat < /dev/tcp/127.0.0.1/7001; }

mkdir -p batch/answers
cd batch || exit
[ -z "${KEEP:-}" ] || trap 'mkdir -p "$KEEP" && cp -r . "$KEEP"' EXIT
histories publish "$SEED" "$COUNT"
export GOPROXY=file://$PWD/proxy
git config --system "url.file://$PWD/upstream/.insteadOf" https://example.org/
git config --system uploadpack.allowFilter true

for program in goserver fixed newest; do
  go install -trimpath example.org/$program@v1.0.0 2> build.log || fail "$(< build.log)"
done
ONCE=1 fixed > answers/fixed
ONCE=1 newest > answers/newest
start goserver
ask > answers/old

suture fix goserver --advisories "$PWD/advisories" --yes --probation 1s --json > fix.json 2> fix.log || [ $? = 3 ] || fail "$(cat fix.log fix.json)"
ask > answers/daemon
histories judge "$SEED" "$COUNT" > results.jsonl
histories totals < results.jsonl || fail 'to repeat one history, set SEED, COUNT=1 and KEEP'
