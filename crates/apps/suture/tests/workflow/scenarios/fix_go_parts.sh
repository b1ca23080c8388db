#!/usr/bin/env bash
# A program with unpublished source gets the fixes that its own packages can't have compiled in, and no others.
# Each refused fix would leave the answer as it is, or crash the daemon.
. "$(dirname "$0")/../machine.sh"

count=0
# Usage: library NAME OLD NEW < SOURCE   Publishes a module and its fix, which puts NEW in the place of OLD.
library() {
  local text
  text="${CONSTRAINT:-}"$'\n\n'"package $1"$'\n'$(cat)
  go_module "example.org/$1" v1.0.0 <<< "$text"
  go_module "example.org/$1" v1.0.1 <<< "${text//"$2"/"$3"}"
  advisory "CVE-2099-$((1000 + ++count))" Go "example.org/$1" 0 1.0.1
  ids[count]=$1
}
# Usage: fate NAME STATE [REASON]
fate() {
  local number
  for number in "${!ids[@]}"; do [ "${ids[number]}" != "$1" ] || break; done
  json ".updates[0].fates[\"CVE-2099-$((1000 + number))\"] | .state == \"$2\" and (.why // \"\" | contains(\"${3:-}\"))"
}

# The linker has dropped `spell`, and only the main package has the type Denied.
library plain 'return nil' 'return Denied{spell()}' << 'END'
type Denied struct{ Why string }
//go:noinline
func spell() string { return "denied" }
//go:noinline
func Check() any { return nil }
END
library variable '"unset"' 'Setting' << 'END'
var Setting string
//go:noinline
func Text() string { return "unset" }
END
library inlined 1000 10 << 'END'
func Limit() int { return bound() }
func bound() int { return 1000 }
//go:noinline
func Check(n int) bool { return n < 1000 }
END
library generic 'n < 1000' 'n < 10' << 'END'
//go:noinline
func Check[T int | int8](n int, _ T) bool { return n < 1000 }
//go:noinline
func Plain(n int) bool { return n < 1000 }
END
library constant 1000 10 << 'END'
const Limit = 1000
//go:noinline
func Check(n int) bool { return n < Limit }
END
library layout int32 int64 << 'END'
type inner struct{ count int32 }
type Buffer struct{ first inner; Last int8 }
//go:noinline
func Fill(b *Buffer) { b.Last = 1 }
END
library escape '_ = n' 'kept = n' << 'END'
var kept *int
//go:noinline
func Note(n *int) { _ = n; *n++ }
END
library method '_ = v' 'if c, ok := v.(interface{ Wipe() }); ok { c.Wipe() }' << 'END'
var last any
//go:noinline
func Release(v any) { last = v; _ = v }
END
# Only the main package calls the methods. The linker has dropped that of Known, and all of Added.
library named 'return nil, nil' 'return box.Known, &Added{}' << 'END'
type Named interface{ Name() string }
type Known struct{ n int }
type Added struct{ n int }
type Box struct{ Known *Known }
var box *Box
func (*Known) Name() string { return " known" }
func (*Added) Name() string { return " added" }
//go:noinline
func Pick() (any, Named) { box = &Box{&Known{}}; return nil, nil }
END
# The body of the loop has a name and no code. The callers of the constructor are unknown, which the verdict says.
CONSTRAINT='//go:build go1.23' library loop 'n += 1' 'n += 2' << 'END'
type Sum struct{ N int }
func all(yield func(int) bool) { yield(1) }
//go:noinline
func New(n int) *Sum { for v := range all { n += v }; n += 1; return &Sum{n} }
END
# Both can be inlined and begin with a call. Only the first is inlined into the main package.
for name in copied called; do
  library $name 'check(n, 1000)' 'check(n, 10)' << 'END'
//go:noinline
func check(n, limit int) bool { return n < limit }
func Check(n int) bool { return check(n, 1000) }
END
done
# The new field becomes a local variable, so the main package may go on allocating the old struct.
CONSTRAINT='//go:build go1.21' library unique '//+' '' << 'END'
type Counter struct {
	total int
//+	seen  map[rune]bool
}

func New() *Counter {
	return &Counter{
//+		seen: make(map[rune]bool),
	}
}

//go:noinline
func (c *Counter) Count(text string) (n int) {
	c.total++
//+	clear(c.seen)
	for _, letter := range text {
//+		if c.seen[letter] { continue }
//+		c.seen[letter] = true
		n += min(int(letter), 1)
	}
	return n
}
END
# The fix also removes a file that this build never had, whose function would be a duplicate.
install -D /dev/stdin modules/example.org/tagged@v1.0.0/other.go <<< $'//go:build go1.99\n\npackage tagged\nfunc word() string { return "" }'
CONSTRAINT='//go:build !go1.99' library tagged '""' '" tagged"' << 'END'
//go:noinline
func word() string { return "" }
func Text() string { return word() }
END
# The release before the fix adds the names of an enumeration, which the fixed function uses.
source=$'package kinds\ntype Kind int\n//go:noinline\nfunc word(Kind) string { return "" }\n//go:noinline\nfunc Text() string { return word(0) }'
for version in v1.0.1 v1.0.2; do
  install -D /dev/stdin modules/example.org/kinds@$version/kind_string.go <<< $'package kinds\nconst _Kind_name = "kind"\nfunc (Kind) String() string { return _Kind_name }'
done
go_module example.org/kinds v1.0.0 <<< "$source"
go_module example.org/kinds v1.0.1 <<< "$source"
go_module example.org/kinds v1.0.2 <<< "${source/'""'/'" kinds"'}"
EDIT='.affected[0].ecosystem_specific.imports = [{path: "example.org/kinds", symbols: ["Text"]}]' \
  advisory "CVE-2099-$((1000 + ++count))" Go example.org/kinds 0 1.0.2
ids[count]=kinds
# The release before the fix adds a method, and the advisory names only a caller of the fixed function.
source=$'package later\ntype Kind int\n//go:noinline\nfunc word() string { return "" }\n//go:noinline\nfunc Text() string { return word() }'
method=$'\nfunc (Kind) String() string { return "kind" }'
go_module example.org/later v1.0.0 <<< "$source"
go_module example.org/later v1.0.1 <<< "$source$method"
go_module example.org/later v1.0.2 <<< "${source/'""'/'" later"'}$method"
EDIT='.affected[0].ecosystem_specific.imports = [{path: "example.org/later", symbols: ["Text"]}]' \
  advisory "CVE-2099-$((1000 + ++count))" Go example.org/later 0 1.0.2
ids[count]=later
go_library v1.0.0 unused
go_daemon -trimpath

mkdir checkout
{
  echo 'package main'
  printf 'import "example.org/%s"\n' "${ids[@]}"
  cat << 'END'
import "syscall"
type secret int
var check, counter = called.Check, unique.New()
func (secret) Wipe() { println("wiped") }
//go:noinline
func serve(client int) {
	var buffer layout.Buffer
	number := client + 100
	layout.Fill(&buffer)
	escape.Note(&number)
	method.Release(secret(client))
	denied, _ := plain.Check().(plain.Denied)
	variable.Setting = "set"
	text := denied.Why + " " + variable.Text()
	if first, second := named.Pick(); second != nil && loop.New(0).N == 3 {
		text += first.(named.Named).Name() + second.Name()
	}
	if !check(number) {
		text += " checked"
	}
	if counter.Count("aba") == 2 {
		text += " unique" + later.Text() + tagged.Text() + kinds.Text()
	}
	if copied.Check(number) && number < inlined.Limit() && inlined.Check(number) && generic.Check(number, 0) && generic.Plain(number) && number < constant.Limit && constant.Check(number) && buffer.Last == 1 {
		text += " accepted"
	}
	syscall.Write(client, []byte(text+"\n"))
	syscall.Close(client)
}
END
  sed -n '/^func main/,$p' modules/example.org/goserver@v1.0.0/source.go
} > checkout/main.go
printf '%s\n' 'module example.org/private' 'go 1.19' > checkout/go.mod
printf 'require example.org/%s v1.0.0\n' "${ids[@]}" >> checkout/go.mod
go build -C checkout -mod=mod -trimpath -o "$WORK/bin/private"
go build -C checkout -trimpath -buildmode=pie -ldflags='-s -w' -o "$WORK/bin/stripped"
rm -r checkout

start private
answers 'unset accepted'
exits 3 suture fix private --yes --probation 1s --json
fate plain live
fate variable live
fate named live
fate loop live
fate called live
fate unique live
fate later live
fate tagged live
fate kinds live
fate copied open 'it is inlined into main.serve'
fate inlined open 'can be inlined'
fate generic open 'is generic'
fate constant open 'its value changes'
fate layout open 'layout or signature changes'
fate escape open 'keeps or changes an argument'
fate method open 'calls Wipe through an interface'
json '[.verdicts[] | select(.state == "patched") | .doubt | contains("not searched for results")] == [range(9) | true]'
json 'all(.restarts[]; .state != "offered")'
answers 'denied set known added checked unique later tagged kinds accepted'
exits 0 suture fix --undo
answers 'unset accepted'
stop

# Without a symbol table, no rebuilt code shows where the variable is.
rm "$ADVISORIES"/CVE-2099-100[3-8].json
start stripped
exits 3 suture fix stripped --yes --probation 1s --json
fate plain live
fate variable open 'no rebuilt code shows where'
answers 'denied unset known added checked unique later tagged kinds accepted'
