//! Threads that are nearly always in the replaced function and never block: they step out of it.

use nix::sys::signal::Signal;

use crate::support::{Pair, Target};

/// The answer of `inside.c` and `napping.c` to 5.
const OLD: &str = "6";
pub(crate) const NEW: &str = "1006";

fn inside() -> Pair {
    let pair = Pair::build("c/inside.c", "gcc -O2");
    pair.diff();
    pair
}

pub(crate) fn back_and_forth(pair: &Pair, target: &mut Target) {
    for (verb, answer) in
        [(&["apply"][..], NEW), (&["toggle", "off"], OLD), (&["toggle", "on"], NEW), (&["revert"], OLD)]
    {
        let ran = pair.operate(verb, target, &["--deadline", "60s"]);
        assert_eq!(ran.outcome(), "done", "{verb:?}: {ran:?}");
        assert_eq!(target.ask("5"), answer, "{verb:?}");
    }
}

fn handle(target: &mut Target, signal: Signal) {
    let number = signal as i32;
    assert_eq!(target.ask(&format!("handle {number}")), format!("handles {number}"));
}

/// Each thread is outside the function 0.01% of the time. A minute of retries would almost never
/// find all three outside.
#[test]
fn threads_that_are_always_inside_step_out() {
    let pair = inside();
    let mut target = pair.start();
    for _ in 0..5 {
        back_and_forth(&pair, &mut target);
    }
}

/// Breakpoints stop a thread with a signal that the program would not see.
#[test]
fn no_signal_reaches_the_program() {
    let pair = inside();
    let mut target = pair.start();
    for signal in [Signal::SIGURG, Signal::SIGWINCH] {
        handle(&mut target, signal);
        back_and_forth(&pair, &mut target);
        assert_eq!(target.ask("handled"), "0");
    }
    // No harmless signal is left, so stepping out uses no breakpoint and the thread may stay busy.
    handle(&mut target, Signal::SIGCHLD);
    let ran = pair.operate(&["apply"], &target, &["--deadline", "0"]);
    assert!(ran.outcome() == "done" || ran.code() == "busy", "{ran:?}");
    assert_eq!(target.ask("handled"), "0");
}

/// Breakpoints vanish with the patcher, wherever it is killed. One call in twelve is tried.
#[test]
fn a_killed_patcher_leaves_no_breakpoint() {
    let pair = inside();
    let mut target = pair.start();
    let mut number = 1;
    loop {
        assert_eq!(pair.operate(&["revert"], &target, &["--deadline", "60s"]).exit, Some(0));
        let finished = pair.operate_killed(&["apply"], &target, number);
        let is_new = target.ask("5") == NEW;
        assert_eq!(is_new, pair.state(&target) == "on", "killed behind call {number}");
        let ran = pair.operate(&["apply"], &target, &["--deadline", "60s"]);
        assert_eq!(ran.exit, Some(0), "after a kill behind call {number}: {ran:?}");
        assert_eq!(target.ask("5"), NEW);
        if finished {
            break;
        }
        number += 1 + number / 12;
    }
    assert!(number > 20, "it made only {number} calls: the test did not kill what it wanted to");
}
