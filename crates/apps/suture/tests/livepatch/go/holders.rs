//! A cache or a lazy value is old state only in a process that has filled it.

use std::process::Command;

use super::{INSTALLED, changed};
use crate::support::{Pair, Target};
use crate::three_answers::only_a_filled_holder_counts;

const SERVICE: &str = r#"package main
import ("bufio"; "fmt"; "os"; "sync")
var base, lines = 1, bufio.NewScanner(os.Stdin)
var _ sync.Once
func compute(user int) int { return base*«9|5» + user }
HOLDER
func main() {
    for lines.Scan() { if lines.Text() == "l" { fmt.Println(rights(0)) } else { fmt.Println(0) } }
}
"#;
const MAP: &str = "var kept = map[int]int{}
func rights(user int) int { own, ok := kept[user]; if !ok { own = compute(user); kept[user] = own }; return own }";
const SYNC_MAP: &str = "var kept sync.Map
func rights(user int) int {
    if own, ok := kept.Load(user); ok { return own.(int) }
    own := compute(user); kept.Store(user, own); return own
}";
const ONCE: &str = "var once sync.Once
var kept int
func rights(user int) int { once.Do(func() { kept = compute(0) }); return kept + user }";

fn built(holder: &str) -> Pair {
    let (pair, built) = changed(INSTALLED, &SERVICE.replace("HOLDER", holder), "");
    assert_eq!(built.json["old_state"], "found", "{built:?}");
    pair
}

fn start(pair: &Pair) -> Target {
    Target::start(Command::new(&pair.old))
}

#[test]
fn only_a_filled_one_is_old_state() {
    for holder in [MAP, SYNC_MAP, ONCE] {
        let pair = built(holder);
        only_a_filled_holder_counts(&pair, || start(&pair), holder);
    }
}

#[test]
fn an_empty_one_counts_while_an_old_result_is_on_its_way_there() {
    let pair =
        built(&MAP.replace("compute(user);", r#"compute(user); fmt.Println("computed"); lines.Scan();"#));
    let mut target = start(&pair);
    assert_eq!(target.ask("l"), "computed");
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
    assert_eq!((target.ask(""), target.is_protected()), ("9".to_owned(), false));
}

#[test]
fn a_map_that_startup_code_has_left_empty_is_old_state() {
    let list = "var denied = map[int]bool{}
func init() { if own := compute(0); own < 7 { denied[own] = true } }
func rights(user int) int { return len(denied) + compute(user) }";
    let pair = built(list);
    let mut target = start(&pair);
    target.ask("-");
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
}

#[test]
fn a_guard_that_the_program_resets_shows_nothing() {
    let reset = "var first int
func get() int { once.Do(func() { kept = compute(0) }); return kept }
func rights(int) int { if first == 0 { first = get(); once = sync.Once{} }; return first }";
    let pair = built(&format!("var once sync.Once\nvar kept int\n{reset}"));
    let mut target = start(&pair);
    assert_eq!(target.ask("l"), "9");
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
}

#[test]
#[should_panic(expected = "a known miss")]
fn a_copy_from_a_cache_that_was_emptied_is_missed() {
    let copied = "var first int
func rights(int) int { if first == 0 { first = cached(0); delete(kept, 0) }; return first }";
    let pair = built(&format!(
        "{}\n{copied}",
        MAP.replace("func rights", "//go:noinline\nfunc cached").replace("return own", "return kept[user]")
    ));
    let mut target = start(&pair);
    assert_eq!(target.ask("l"), "9");
    let exit = pair.operate(&["apply"], &target, &[]).exit;
    assert_eq!(target.ask("l"), "9");
    assert_eq!(exit, Some(6), "a known miss");
}
