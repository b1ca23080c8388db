#!/usr/bin/env bash
# A fleet sees that a port is unconfirmed, its policy can forbid that, and a corrected recipe replaces the patch.
. "$(dirname "$0")/../machine.sh"

# Usage: word WORD
word() {
  recipe CVE-2099-0001 example.org/answer 1.0.0 <<< "edit = [{ file = 'source.go', find = ['vulnerable'], replace = '$1' }]"
}
roll_out() {
  exits 0 by rob suture approve goserver --yes --reason 'The daemon has no peers.' --json
  exits 0 timeout 5m suture rollout watch "$(jq --raw-output .name <<< "$OUT")"
}
exposure() {
  exits '[015]' suture exposure CVE-2099-0001 --json
  json ".vulnerabilities[0] | $1"
}

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 fixed
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
word half
start goserver
team
exits 0 suture join "$NODE_TOKEN" --daemon goserver
printf '%s\n' 'version = 1' 'stage = [{ count = 1, soak = "1s" }, { percent = 100, soak = "0s" }]' > plan.toml

exits '[01]' suture propose goserver --plan plan.toml
exits 0 by rob suture approve goserver --dry-run
prints 'CVE-2099-0001: UNCONFIRMED: the port differs from v1.0.1 in `answer.Text`'
roll_out
answers half
eventually exposure '.patched == 1 and .unconfirmed == 1'

bundle=$(find /var/lib/suture* -name '*.bundle' -print -quit)
cp -r /var/lib/suture/trust strict
cat > strict/policy/9-confirmed.cedar << 'END'
@id("confirmed-ports")
@says("Each backport is known to have the whole fix.")
@needs("a confirmed backport")
forbid (principal, action in Action::"use", resource)
when { context.patch.unconfirmed > 0 };
END
exits 5 suture policy check "$bundle" --trust strict
prints 'a confirmed backport'

word fixed
exits '[01]' suture propose goserver --plan plan.toml
exposure '.exposed == 1'
roll_out
answers fixed
eventually exposure '.patched == 1 and (has("unconfirmed") | not)'

# A correction that gives the same patch needs no proposal.
sed -i "s/\['vulnerable'\]/['Text', 'vulnerable']/" "$RECIPES"/*
exits '[01]' suture propose goserver --plan plan.toml
prints porting
exposure '.patched == 1'
exits '[01]' suture propose goserver --plan plan.toml
omits porting
