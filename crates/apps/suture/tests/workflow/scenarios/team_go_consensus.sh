#!/usr/bin/env bash
# A fix of marked consensus code stays out of a proposal, and the other fix is reviewed and rolled out.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_library v1.0.1 fixed
for version in 0 1; do
  go_module example.org/rule v1.0.$version <<< $'package rule\n//go:noinline\n'"func Text() string { return \" rule $version\" }"
done
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
advisory CVE-2099-0002 Go example.org/rule 0 1.0.1
go_daemon -trimpath
cp -r modules/example.org/goserver@v1.0.0 checkout
echo 'require example.org/rule v1.0.0' >> checkout/go.mod
# The initialiser begins with inlined code that has no caller, which must not count as a gap in the analysis.
cat > checkout/decide.go << 'END'
package main

import "example.org/rule"

type value struct{ kind, number uint64 }

func raw(number int64) uint64 { return uint64(number) }
func wrap(number int64) value { return value{kind: 1, number: raw(number)} }
func outer(number int) value  { return wrap(int64(number)) }

var one = outer(1)

//go:noinline
func decide() string { return rule.Text()[one.number-1:] }
END
sed -i 's/answer.Text()/&+decide()/' checkout/source.go
echo 'critical.functions = ["main.decide"]' > checkout/suture.toml
go build -C checkout -mod=mod -trimpath -o "$WORK/bin/goserver"
ln -s "$WORK/checkout" /var/lib/suture/sources/goserver.source
start goserver
team
exits 0 suture join "$NODE_TOKEN" --daemon goserver

exits '[03]' suture propose goserver --risk 'The answer changes.' --json
json '.proposals[0].closed == ["CVE-2099-0001"]'
prints 'it changes consensus code (main.decide calls example.org/rule.Text)'
exits 1 grep -r 'debug information is missing' "$HOME/.config/suture/cases"
exits 0 by rob suture approve goserver --yes --reason 'It changes one text.'
eventually answers 'fixed rule 0'
