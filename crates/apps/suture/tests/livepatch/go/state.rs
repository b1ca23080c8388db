//! State that a fix of a Go program moves or adds: objects that go to the heap, shadow fields, and a point of activation.

use super::{DEBIAN, INSTALLED, changed, done};
use crate::point::heeds_its_point;

/// With the fix, `check` keeps the address of the buffer that an old `serve` has on its stack.
const ESCAPES: &str = r#"package main
import ("bufio"; "fmt"; "os")
var last *[64]byte
func check(buffer *[64]byte) string { «|last = buffer;» return "«old|new»" }
func serve(requests chan bool, replies chan string) {
	var buffer [64]byte
	for <-requests { replies <- check(&buffer) }
}
func connect(requests chan bool, replies chan string) { serve(requests, replies); replies <- "closed" }
func main() {
	requests, replies := make(chan bool), make(chan string)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "connect" { go connect(requests, replies) }
		requests <- lines.Text() != "close"
		fmt.Println(<-replies)
	}
}
"#;

#[test]
fn a_frame_whose_object_the_other_build_would_keep_has_to_end_first() {
    let back = ESCAPES.replace("«|last = buffer;»", "«last = buffer;|»");
    for (version, source, is_old) in
        [(DEBIAN, ESCAPES, true), (INSTALLED, ESCAPES, true), (INSTALLED, &back, false)]
    {
        let (pair, built) = changed(version, source, "");
        assert!(
            built.json["notes"].to_string().contains("main.serve has an object on its stack"),
            "{built:?}"
        );
        let mut target = pair.start();
        let (verb, [before, after]) =
            if is_old { ("apply", ["old", "new"]) } else { ("revert", ["new", "old"]) };
        if !is_old {
            done(&pair, &["apply"], &target);
        }
        assert_eq!(target.ask("connect"), before);
        let refused = pair.operate(&[verb], &target, &["--timeout", "1s"]);
        assert!(
            refused.exit == Some(4) && refused.json.to_string().contains("before the switch"),
            "{refused:?}"
        );
        assert_eq!([target.ask("more"), target.ask("close")], [before, "closed"]);
        done(&pair, &[verb], &target);
        assert_eq!(target.ask("connect"), after);
    }
}

/// Each peer is part of a cycle, and has a witness that tells of its end. New peers get the addresses of dead ones.
const SHADOWED: &str = r#"package main
import ("bufio"; "fmt"; "os"; "runtime"; "sync/atomic"; «|"example.org/own/shadow"»)
type peer struct{ own *peer; witness *[4]int; inner struct{ a, b int } }
«|var served shadow.Field[peer, int]; var inner shadow.Field[struct{ a, b int }, int]»
var global peer
var first = connect()
var freed atomic.Int64
func connect() *peer {
	p := &peer{witness: new([4]int)}
	p.own = p
	runtime.SetFinalizer(p.witness, func(*[4]int) { freed.Add(1) })
	return p
}
func serve(p *peer) int { «return 0|*inner.Of(&p.inner) += 5; count := served.Of(p); *count++; return *count» }
var sink atomic.Value
func churn() (stale int) {
	goal := freed.Load() + 20000
	for i := 0; i < 20000; i++ {
		p := connect()
		sink.Store(p)
		stale += serve(p) - 1
		if i%500 == 0 { runtime.GC() }
	}
	sink.Store(first)
	for i := 0; i < 1000 && freed.Load() < goal; i++ { runtime.GC(); runtime.Gosched() }
	return stale + int(goal-freed.Load())
}
var call = serve
func main() {
	runtime.MemProfileRate = 1
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "churn" { fmt.Println(churn()) } else { fmt.Println(call(first), call(&global)) }
	}
}
"#;

fn shadow_fields(version: &str) {
    let (pair, built) = changed(version, SHADOWED, "");
    assert_eq!(built.exit, Some(0), "{built:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("serve"), "0 0");
    done(&pair, &["apply"], &target);
    assert_eq!(["serve", "churn", "serve"].map(|line| target.ask(line)), ["1 1", "0", "2 2"], "{version}");
}

#[test]
fn a_shadow_field_lives_exactly_as_long_as_its_object() {
    [DEBIAN, INSTALLED].into_iter().for_each(shadow_fields);
}

#[test]
fn deep_shadow_fields_in_each_version() {
    ["1.21.13", "1.22.12", "1.23.12", "1.24.13", "1.25.10", "1.26.3"].into_iter().for_each(shadow_fields);
}

const ASKS: &str = r#"package main
import ("bufio"; "fmt"; "os"; "strconv"; «|"example.org/own/point"»)
«|var suture_point_keys point.Point»
func rule(height uint64) string { «|if suture_point_keys.Reached(height) { return "new" };» return "old" }
func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		height, _ := strconv.ParseUint(lines.Text(), 10, 64)
		fmt.Println(rule(height))
	}
}
"#;

#[test]
fn a_patch_heeds_its_point() {
    heeds_its_point(&changed(INSTALLED, ASKS, "").0);
}

/// New code passes the old type as an interface that it newly implements.
const RETAGGED: &str = r#"package main
import ("bufio"; "fmt"; "os")
type checker interface { Check() int }
type bits struct{ N int «|`json:"n"`» }
«|func (b *bits) Check() int { return b.N }»
func check(c checker) int { return c.Check() }
func answer(b *bits) string { return fmt.Sprint(b, «0|check(b)») }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fmt.Println(answer(&bits{7})) } }
"#;

#[test]
fn the_author_may_accept_new_tags_and_methods_but_no_new_field() {
    const ACCEPTED: &str = "--type main.bits=compatible:unused";
    let codes = |built: crate::support::Ran| -> Vec<String> {
        built.json["refusals"]
            .as_array()
            .unwrap()
            .iter()
            .map(|own| own["code"].as_str().unwrap().to_owned())
            .collect()
    };
    assert_eq!(codes(changed(INSTALLED, RETAGGED, "").1), ["vtable-changed", "type-layout-changed"]);
    let grown = RETAGGED.replace("`»", "`; M *int»").replace("{7}", "{N: 7}");
    assert_eq!(codes(changed(INSTALLED, &grown, ACCEPTED).1), ["type-layout-changed"]);
    let (pair, built) = changed(INSTALLED, RETAGGED, ACCEPTED);
    assert!(built.json["reasons"][0].as_str().unwrap().contains("compatible, says the author"), "{built:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("ask"), "&{7} 0");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("ask"), "&{7} 7");
}
