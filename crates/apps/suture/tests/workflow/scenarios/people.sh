#!/usr/bin/env bash
# A change of the people takes effect only when two of them have asked for it.
. "$(dirname "$0")/../machine.sh"

team
person eve
exits '[1-5]' by eve suture join "$PERSON_TOKEN" --key eve

exits 0 suture people add eve.pub --json
json '.change.in_force == false'
exits 0 suture people add eve.pub --json
json '.change.in_force == false'
exits 0 by rob suture people add eve.pub --json
json '.change.in_force and .change.signers == ["ann", "rob"]'
eventually exits 0 by eve suture join "$(token_in .line)" --key eve

exits 0 suture people remove rob
exits 0 by rob suture fleet nodes
exits 0 by eve suture people remove rob
exits 0 suture people list --json
json '[.people[] | select(.left) | .name] == ["rob"] and .waiting == []'
eventually exits 5 by rob suture fleet nodes
