//! No switch overwrites the place at which a preempted goroutine goes on.

use std::process::Command;

use super::{DEBIAN, INSTALLED, changed};
use crate::effort::repeats;
use crate::support::{LONG, Target};

/// The load in the first bytes of `leaf` misses the cache, so that many signals arrive just after it.
const SPINS: &str = r#"package main
import ("bufio"; "fmt"; "os"; "runtime"; "sync/atomic"; "time")
var table [1 << 21]int
var rounds [4]atomic.Int64
func leaf(p *int) int { return *p + «1|2» }
func spin(own int) {
    if own == 0 { runtime.LockOSThread() }
    for at := own; ; rounds[own].Add(1) {
        for i := 0; i < 1000; i++ {
            step := leaf(&table[at])
            if step != 8 && step != 9 { panic(step) }
            at = (at*1664525 + step/8) & (len(table) - 1)
        }
        for i := 0; i < 100000; i++ { at ^= i & 1 }
    }
}
func main() {
    for i := range table { table[i] = 7 }
    for i := 0; i < 1000; i++ { go func() { select {} }() }
    for own := range rounds { go spin(own) }
    go func() { for { runtime.GC(); time.Sleep(20 * time.Millisecond) } }()
    for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
        for own := range rounds { for before := rounds[own].Load(); rounds[own].Load() == before; { runtime.Gosched() } }
        fmt.Println(leaf(&table[0]))
    }
}
"#;

fn switches(version: &str, cycles: usize) {
    let (pair, built) = changed(version, SPINS, "");
    assert!(pair.inspect()["meta"]["go"]["runtime"]["scheduler"].is_object(), "{built:?}");
    let mut command = Command::new(&pair.old);
    command.env("GOMAXPROCS", "2");
    let mut target = Target::start(command);
    assert_eq!(target.ask("ask"), "8");
    for (verb, answer) in [("apply", "9"), ("revert", "8")].into_iter().cycle().take(2 * cycles) {
        let ran = pair.operate(&[verb], &target, &LONG);
        assert_eq!((ran.outcome(), target.ask("ask").as_str()), ("done", answer), "{ran:?}");
    }
}

#[test]
fn goroutines_in_queues_keep_their_place() {
    switches(INSTALLED, repeats(8));
}

#[test]
fn deep_goroutines_in_queues_keep_their_place_in_other_versions() {
    for version in [DEBIAN, "1.23.12", "1.26.3"] {
        switches(version, 40);
    }
}
