//! Weak symbols that the fix is the first to use resolve to the process's definition, or to 0.

use std::process::Command;

use crate::support::{Pair, Target, compilation, root, run};

fn scenario(pair: &Pair, mut target: Target, found: &str) {
    assert_eq!(target.ask("1"), "old 1");
    for (verb, total) in [("apply", 3), ("revert", 5), ("apply", 7)] {
        let ran = pair.operate(&[verb], &target, &[]);
        assert_eq!(ran.outcome(), "done", "{ran:?}");
        let answer = if verb == "apply" { format!("new {total} {found}") } else { format!("old {total}") };
        assert_eq!(target.ask("2"), answer);
    }
}

const NOBODY: &str = "-1 -1 000";

#[test]
fn a_weak_symbol_that_nobody_defines_is_at_0() {
    for compiler in [
        "gcc -O2",
        "gcc -O2 -fno-plt",
        "gcc -O0 -no-pie -fno-pie",
        "gcc -O2 -static",
        "gcc -O2 -static-pie",
        "clang -O2 -fuse-ld=lld -no-pie -fno-pie",
    ] {
        let pair = Pair::build("c/weak.c", compiler);
        pair.diff();
        scenario(&pair, pair.start(), NOBODY);
    }
}

#[test]
fn a_weak_symbol_that_the_process_has_is_found() {
    let pair = Pair::build("c/weak.c", "gcc -O2");
    pair.diff();
    let hooks = pair.directory().join("libhooks.so");
    let source = root().join("fixtures/c/weak.c");
    run(&mut compilation("gcc -O2 -shared -fPIC -DHOOKS", &hooks, &source));
    let mut command = Command::new(&pair.old);
    command.env("LD_PRELOAD", &hooks);
    scenario(&pair, Target::start(command), "1002 7 111");
}
