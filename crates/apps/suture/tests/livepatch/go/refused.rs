//! Changes of Go programs that a process would get wrong, or that would leave it as it is.

use serde_json::Value;

use super::{DEBIAN, INSTALLED, changed, shell};
use crate::support::{Ran, finish};

fn built(version: &str, source: &str, options: &str) -> Ran {
    changed(version, source, options).1
}

pub(super) fn listed(ran: &Ran, list: &str, keys: &[&str]) -> Vec<String> {
    let line = |own: &Value| keys.iter().map(|key| own[key].as_str().unwrap()).collect::<Vec<_>>().join(" ");
    let mut all: Vec<_> =
        ran.json[list].as_array().unwrap_or_else(|| panic!("{ran:?}")).iter().map(line).collect();
    all.sort();
    all
}

const STATE: &str = r#"package main
type limits struct { size int«|; depth int» }
type holder struct { limits limits; name string }
type state int
const ( idle state = iota; «|waiting;» running )
type closer interface { Close() }
type file struct{ n int }
func (f *file) Open() {}
«|func (f *file) Close() {}»
var held holder
var maximum = «10|20»
var name = "«a|b»"
var table [«4|8»]int
var kind «int64|float64»
var computed = compute()
var registered bool
var anything any = &file{}
func compute() int { return «1|2» }
func init() { registered = «true|len(name) > 1» }
func use(s state) {
	_, closes := anything.(closer)
	held.limits.«size|depth»++; maximum++; name += "x"; table[maximum&3]++; kind++; computed++
	println(closes, s == running, registered)
}
func main() { use(idle) }
"#;

#[test]
fn state_that_the_process_keeps() {
    let expected = [
        "data-resized main.held",
        "data-resized main.table",
        "init-changed main.compute",
        "init-changed main.init.0",
        "initialiser-changed main.maximum",
        "initialiser-changed main.name",
        "type-layout-changed main.kind",
        "type-layout-changed main.limits",
        "type-layout-changed main.state",
        "vtable-changed *main.file",
    ];
    for version in [DEBIAN, INSTALLED] {
        assert_eq!(
            listed(&built(version, STATE, ""), "refusals", &["code", "symbol"]),
            expected,
            "{version}"
        );
    }
}

/// The two handlers have other numbers in the new build.
const CODE: &str = r"package main
var handlers []func() int
func register() {
	«|handlers = append(handlers, func() int { return 0 })»
	handlers = append(handlers, func() int { return 1 })
	handlers = append(handlers, func() int { return «2|3» })
}
func serve(requests chan int) { for { println(<-requests + «1|2») } }
func main() { register(); go serve(nil); println(handlers[0]() + «1|2») }
";

#[test]
fn old_code_that_would_never_end_or_can_not_be_counted() {
    let expected =
        ["never-returns main.main", "never-returns main.serve", "unresolved-reference main.register.func2"];
    assert_eq!(listed(&built(INSTALLED, CODE, ""), "refusals", &["code", "symbol"]), expected);
}

const DECIDED: &str = r#"package main
import "runtime"
var maximum = «10|20»
var name = "«a|b»"
func between(«low, high|high, low» int) int { return high - low }
func results(n int) (int, error) { «defer runtime.GC(); if n > 0 { return 0, nil };|» return n, nil }
func use() { maximum++; name += "x"; n, _ := results(between(«1, 2|2, 1»)); println(n); runtime.GC() }
func main() { use() }
"#;

#[test]
fn the_author_decides_on_initial_values_and_swapped_parameters_make_a_new_function() {
    let ran = built(DEBIAN, DECIDED, "--data main.maximum=overwrite --data main.name=keep");
    assert_eq!(listed(&ran, "data", &["name", "action"]), ["main.maximum overwrite", "main.name keep"]);
    let functions = ["changed", "new", "removed"].map(|list| listed(&ran, list, &["name"]));
    assert_eq!(functions, [&["main.results", "main.use"][..], &["main.between"], &["main.between"]]);
}

#[test]
fn the_data_of_a_prebuilt_c_library_must_not_change() {
    const LIBRARY: &str = r#"#include <string.h>
const int limits[] = { 11, 12 }; const char *denied[] = { "alpha", "beta" };
int check(int n) { return limits[n] * 1.25 + !strstr(denied[n], "gamma"); }
"#;
    const PROGRAM: &str = r#"package main
// #cgo LDFLAGS: -L. -lcheck
// int check(int);
import "C"
func main() { for { println(C.check(0), version()) } }
"#;
    let script = r#"mkdir -p a/lib; echo "$LIBRARY" > a/lib/check.c; echo "$PROGRAM" > a/main.go; echo 'module own' > a/go.mod
        printf 'package main\n//go:noinline\nfunc version() string { return "old" }\n' > a/version.go
        cp -r a b; sed -i "s/old/newer/; $EDIT" b/version.go b/lib/check.c; diff -ru a b > fix || true
        exec "$SUTURE" --json build --source a --patch fix --artifact own -o own.delta \
            --run 'gcc -O2 -c lib/check.c && ar rcs libcheck.a check.o && rm -f own && CGO_ENABLED=1 CC=gcc go build -trimpath'"#;
    for (edit, symbol) in [
        ("", ""),
        ("s/12/13/", "limits"),
        ("s/beta/zeta/", "denied"),
        ("s/gamma/delta/", "check"),
        ("s/25/75/", "check"),
    ] {
        let here = tempfile::tempdir().unwrap();
        let texts = [("LIBRARY", LIBRARY), ("PROGRAM", PROGRAM), ("EDIT", edit)];
        let ran = finish(shell(here.path(), INSTALLED, script).envs(texts));
        assert_eq!(listed(&ran, "refusals", &["symbol"]).concat(), symbol, "{edit}: {ran:?}");
    }
}
