//! Patches of Go on top of each other.

use serde_json::{Value, json};

use super::refused::listed;
use super::{DEBIAN, INSTALLED, build_side, changed, done};
use crate::support::{LONG, Pair, Ran, Target, finish};
use crate::surroundings::until;

/// The first fix adds a counter, an error and a type. The second and the third use their live values.
const FIXES: &str = r#"package main
import ("bufio"; "errors"; "fmt"; "os"; "runtime"; «|"example.org/own/hook"»)
«|var calls, hooks int
var errFull = errors.New("full")
type limit struct{ n int }
func (l *limit) Error() string { return fmt.Sprint("limit", l.n) }
func init() { hook.PreApply(func() error { hooks++; return nil }) }
func count() int { calls++; return calls }»
var errOld = errors.New("old")
var kept []error
var later func() string
func first() string { «kept = append(kept, errOld); return "old"|kept = append(kept, errFull, &limit{7}); return "first"» }
func second() string {
	«return "old"|return fmt.Sprint("first", count())|var own *limit; return fmt.Sprint("second", count(), kept[0] == errFull, errors.As(kept[1], &own) && kept[1] == error(own), hooks)»
}
func third() string { return "«old|old|old|third»" }
func keep(n int) { later = func() string { return fmt.Sprint("«old|first|second»", n) }«|; println(n)» }
func session(requests chan bool) { for <-requests { fmt.Println("«old|first|second»") }; fmt.Println("closed") }
func main() {
	requests := make(chan bool)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch lines.Text() {
		case "connect": keep(len(kept)); go session(requests); requests <- true
		case "close": requests <- false
		case "drop": later = nil; runtime.GC(); runtime.GC(); fmt.Println("dropped")
		default: fmt.Println(first(), second(), third())
		}
	}
}
"#;

fn on_top(pair: &Pair, version: &str, (source, side): (&str, usize), options: &str) -> Ran {
    let bases = ["--base own.delta", "--base own.delta --base 2.delta"][side - 2];
    build_side(pair.directory(), version, (source, side), &format!("{bases} -o {side}.delta {options}"))
}

fn operate(pair: &Pair, verb: &str, side: usize, target: &Target) -> Ran {
    let words = format!("--json {verb} {side}.delta --pid {}", target.pid());
    finish(pair.suture().current_dir(pair.directory()).args(words.split(' ')).args(LONG))
}

fn changed_functions(report: &Value) -> Vec<&str> {
    report["changed"].as_array().unwrap().iter().map(|own| own["name"].as_str().unwrap()).collect()
}

#[test]
fn a_later_patch_shares_the_variables_and_types_of_its_base() {
    for version in [DEBIAN, INSTALLED] {
        let (pair, built) = changed(version, FIXES, "");
        assert_eq!(built.exit, Some(0), "{built:?}");
        let [second, third] = [2, 3].map(|side| on_top(&pair, version, (FIXES, side), ""));
        assert_eq!([second.exit, third.exit], [Some(0); 2], "{second:?} {third:?}");
        assert_eq!(changed_functions(&second.json), ["main.second", "main.keep", "main.session"]);
        assert_eq!(changed_functions(&third.json), ["main.third"]);

        let mut target = pair.start();
        assert_eq!(operate(&pair, "apply", 2, &target).code(), "order");
        done(&pair, &["apply"], &target);
        assert_eq!([target.ask("ask"), target.ask("connect")], ["first first1 old", "first"]);
        let applied = operate(&pair, "apply", 2, &target);
        let remains = json!([
            {"function": "main.keep.func1", "goroutines": 0, "closures": 1},
            {"function": "main.session", "goroutines": 1, "closures": 0},
        ]);
        let mut old_code = applied.json["results"][0]["old_code"].clone();
        old_code.as_array_mut().unwrap().sort_by_key(|own| own["function"].to_string());
        assert_eq!((applied.exit, old_code), (Some(6), remains), "{version}");
        assert_eq!([target.ask("close"), target.ask("ask")], ["closed", "first second2 true true 1 old"]);
        assert_eq!(operate(&pair, "apply", 3, &target).outcome(), "done");
        assert_eq!(target.ask("ask"), "first second3 true true 1 third");
        assert_eq!(pair.operate(&["revert"], &target, &LONG).code(), "order");
        assert_eq!(target.ask("connect"), "second");
        for side in [3, 2] {
            assert_eq!(operate(&pair, "revert", side, &target).outcome(), "done");
        }
        assert_eq!(pair.ps(&target)["patches"][0]["old_code"], Value::Null, "that session has the first fix");
        assert_eq!(target.ask("ask"), "first first4 old");
        done(&pair, &["revert"], &target);
        assert_eq!(target.ask("ask"), "old old old");
    }
}

#[test]
fn code_of_a_replaced_or_reverted_patch_is_old_code_for_the_next() {
    for version in [DEBIAN, INSTALLED] {
        let (pair, first) = changed(version, FIXES, "");
        let second = build_side(pair.directory(), version, (FIXES, 2), "-o 2.delta");
        assert_eq!([first.exit, second.exit], [Some(0); 2], "{first:?} {second:?}");
        let closure = json!({"function": "main.keep.func1", "goroutines": 0, "closures": 1});
        let session = json!({"function": "main.session", "goroutines": 1, "closures": 0});
        let old_code = |target: &Target| pair.ps(target)["patches"][0]["old_code"].take();
        for verb in ["apply --replace", "apply"] {
            let mut target = pair.start();
            done(&pair, &["apply"], &target);
            assert_eq!(target.ask("connect"), "first");
            if verb == "apply" {
                done(&pair, &["revert"], &target);
            }
            let applied = operate(&pair, verb, 2, &target);
            assert_eq!(applied.exit, Some(6), "{version} {verb}: {applied:?}");
            let mut remains = old_code(&target);
            assert_eq!(applied.json["results"][0]["old_code"], remains);
            remains.as_array_mut().unwrap().sort_by_key(|own| own["function"].to_string());
            assert_eq!(remains, json!([closure, session]), "{version} {verb}");

            assert_eq!(target.ask("close"), "closed");
            until("the end of the first session", || old_code(&target) == json!([closure]));
            assert_eq!([target.ask("drop"), target.ask("connect")], ["dropped", "second"]);
            let again = operate(&pair, "apply", 2, &target);
            assert_eq!(again.exit, Some(0), "{version} {verb}: {}", again.json["results"][0]["old_code"]);
        }
    }
}

/// Each line makes a value of some kind, and keeps it in some place.
const VALUES: &str = r#"package main
import ("bufio"; "fmt"; "os"; "runtime"; "strings")
«|type rule struct{ n int }
func (r *rule) String() string { return word }
func plain() string { return word }
var table = []func() string{plain}»
const word = "«old|first|second»"
type box struct { f func() string; s fmt.Stringer; a any; t []func() string }
var variable box
var heap map[int]*box
func fill(b *box, kind string) {
	«println(b, kind)|switch kind {
	case "function": b.f = plain
	case "closure": b.f = func() string { return word + "!" }
	case "interface": b.s = &rule{1}
	case "any": b.a = &rule{2}
	case "table": b.t = table
	}»
}
func keep(kind, place string, ready, end chan bool) {
	var own box
	fill(&own, kind)
	switch place {
	case "variable": variable = own
	case "heap": moved := own; heap = map[int]*box{1: &moved}
	}
	ready <- true
	if place == "stack" { <-end; runtime.KeepAlive(&own) }
}
func main() {
	runtime.GC() // Its goroutines would otherwise get the stack of `keep`, with the words on it.
	ready, end := make(chan bool), make(chan bool)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("ok") {
		if words := strings.Fields(lines.Text()); len(words) == 2 { go keep(words[0], words[1], ready, end); <-ready; continue }
		variable, heap = box{}, nil; close(end); runtime.GC(); runtime.GC()
	}
}
"#;

#[test]
fn values_of_a_replaced_patch_are_old_code_until_they_are_gone() {
    for version in [DEBIAN, INSTALLED] {
        let (pair, first) = changed(version, VALUES, "");
        // The search for old state also finds these values, but can't tell when they are gone.
        let second = build_side(pair.directory(), version, (VALUES, 2), "-o 2.delta --data=main.fill=keep");
        assert_eq!([first.exit, second.exit], [Some(0); 2], "{first:?} {second:?}");
        for (line, function) in [
            ("function variable", "main.plain"),
            ("function stack", "main.plain"),
            ("closure heap", "main.fill.func1"),
            ("interface heap", "main.(*rule).String"),
            ("any variable", "main.(*rule).String"),
            ("table heap", "main.plain"),
        ] {
            let mut target = pair.start();
            done(&pair, &["apply"], &target);
            assert_eq!(target.ask(line), "ok");
            let applied = operate(&pair, "apply --replace", 2, &target);
            assert_eq!(applied.exit, Some(6), "{version} {line}: {applied:?}");
            let remains = &applied.json["results"][0]["old_code"][0];
            assert!(
                remains["function"] == function && remains["values"].is_u64(),
                "{version} {line}: {remains}"
            );
            assert_eq!(target.ask("drop"), "ok");
            until(line, || pair.ps(&target)["patches"][0]["old_code"].is_null());
        }
    }
}

#[test]
fn what_a_base_patch_has_added_must_stay_as_it_is() {
    let pair = changed(INSTALLED, FIXES, "").0;
    for (from, to, code, symbol) in [
        ("struct{ n int }", "struct{ n uint }", "type-layout-changed", "main.limit"),
        ("calls, hooks int", "calls int; var hooks uint", "type-layout-changed", "main.hooks"),
        (r#"New("full")"#, r#"New("fuller")"#, "initialiser-changed", "main.errFull"),
        (r#""limit", l.n"#, r#""most", l.n"#, "stack-mismatch", "*main.limit"),
        (
            r#"errFull, &limit{7}); return "first""#,
            r#"errOld); return "old""#,
            "stack-mismatch",
            "main.first",
        ),
    ] {
        let refused = on_top(&pair, INSTALLED, (&FIXES.replace(from, to), 2), "").json;
        assert_eq!(
            [&refused["refusals"][0]["code"], &refused["refusals"][0]["symbol"]],
            [code, symbol],
            "{refused}"
        );
    }
    let kept = on_top(
        &pair,
        INSTALLED,
        (&FIXES.replace(r#"New("full")"#, r#"New("fuller")"#), 2),
        "--data main.errFull=keep",
    );
    assert_eq!(kept.exit, Some(0), "{kept:?}");
    let again = build_side(pair.directory(), INSTALLED, (FIXES, 1), "--base own.delta -o again.delta");
    assert_eq!(again.json["refusals"][0]["code"], "no-difference");
}

/// The second fix takes back the limit, the hook and one added store of the first.
const WITHDRAWN: &str = r#"package main
import ("bufio"; "fmt"; "os"; «|"example.org/own/hook"|»)
var limit, depth, mode, kept int
«|func init() { hook.PreApply(deepen) }
func deepen() error { depth = 5; return nil }|»
func set() { limit = «10|99|10» }
func reply() int { «|mode = 7; kept = 8;|kept = 8;» return «1|2|3» }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); set() { fmt.Println(reply(), limit, depth+mode+kept) } }
"#;

#[test]
fn results_of_a_replaced_patch_leave_the_process_unprotected() {
    let (pair, first) = changed(INSTALLED, WITHDRAWN, "");
    let second = build_side(pair.directory(), INSTALLED, (WITHDRAWN, 2), "-o 2.delta");
    assert_eq!([first.exit, second.exit], [Some(0); 2], "{first:?} {second:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("ask"), "1 0 0");
    done(&pair, &["apply"], &target);
    let applied = operate(&pair, "apply --replace", 2, &target);
    assert_eq!(applied.exit, Some(6), "{applied:?}");
    let all = applied.json["results"][0]["old_code"].as_array().unwrap().iter();
    let lasting: Vec<_> =
        all.filter(|own| own["already_run"].is_string()).map(|own| &own["function"]).collect();
    // `reply` also sets `kept`, which the old build has left at zero.
    assert_eq!(lasting, ["main.reply", "main.deepen", "main.depth", "main.limit", "main.mode", "main.set"]);
}

/// The second fix moves the code of both functions. It also takes back the first fix of `undone`.
const MOVED: &str = r#"package main
import ("bufio"; "os")
var limits = struct{ lax, strict int }{9, 3}
var kept = &struct{ granted int }{}
func checked(n int) { «|if n == 5 { return };|if n == 5 { return }; if n > 70000 { return };» kept.granted = n + limits.lax }
func undone(n int) { «||if n > 70000 { return };» kept.granted = n + limits.«lax|strict|lax» }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { checked(len(lines.Text())); undone(1) } }
"#;

#[test]
fn stored_values_are_compared_with_those_of_a_base_patch() {
    let (pair, _) = changed(INSTALLED, MOVED, "");
    let second = build_side(pair.directory(), INSTALLED, (MOVED, 2), "--base own.delta -o 2.delta");
    assert_eq!(listed(&second, "already_run", &["function"]), ["main.undone"], "{second:?}");
}
