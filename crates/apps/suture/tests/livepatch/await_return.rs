//! A thread that sleeps in the replaced function nearly all the time is caught when it returns.

use crate::busy::{INSIDE, server};
use crate::effort::stride;
use crate::step_out::{NEW, back_and_forth};
use crate::support::{LONG, Pair, Patcher, Target, finish};

const WAITS: &str = "waiting for a thread to return";

fn napping() -> (Pair, Target) {
    let pair = Pair::build("c/napping.c", "gcc -O2");
    pair.diff();
    let target = pair.start();
    (pair, target)
}

/// The thread is outside for 0.01% of the time, so retries alone would almost never succeed.
#[test]
fn a_thread_that_sleeps_inside_is_caught_and_notices_nothing() {
    let (pair, mut target) = napping();
    back_and_forth(&pair, &mut target);
    // Enough for a CPU hold, and for several tracer threads.
    assert_eq!(target.ask("threads 100"), "started");
    back_and_forth(&pair, &mut target);
    assert_eq!(target.ask("handled"), "0");
}

/// At no moment are two of them outside.
#[test]
fn the_workers_of_a_pool_are_gathered() {
    for compiler in ["gcc -O2", "clang -O2 -fno-plt -Wno-unknown-attributes -fno-inline"] {
        let pair = Pair::build("c/pool.c", compiler);
        pair.diff();
        let mut target = pair.start();
        // The second number takes several tracer threads.
        for workers in ["workers 4", "workers 66"] {
            assert_eq!(target.ask(workers), "started");
            back_and_forth(&pair, &mut target);
        }
    }
}

#[test]
fn a_patcher_killed_while_it_holds_workers_leaves_a_working_pool() {
    let pair = Pair::build("c/pool.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    assert_eq!(target.ask("workers 3"), "started");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).outcome(), "done");
    for number in (1..).step_by(3 * stride()) {
        // It succeeds only if each worker still takes jobs.
        assert_eq!(pair.operate(&["toggle", "on"], &target, &LONG).exit, Some(0));
        let finished = pair.operate_killed(&["toggle", "off"], &target, number);
        let is_new = target.ask("5") == NEW;
        assert_eq!(is_new, pair.state(&target) == "on", "killed behind call {number}");
        if finished {
            break;
        }
    }
}

#[test]
fn the_thread_may_start_threads_meanwhile() {
    let (pair, mut target) = napping();
    assert_eq!(target.ask("children"), "started");
    for _ in 0..5 {
        back_and_forth(&pair, &mut target);
    }
}

/// Stacks are checked by the layout from before the wait. A try without a wait can succeed by chance.
#[test]
fn nothing_is_switched_if_code_was_mapped_during_the_wait() {
    let (pair, mut target) = napping();
    assert_eq!(target.ask("maps"), "started");
    let is_refused = |verb: &str| {
        let mut operation = pair.operation(&[verb], &target, &["--deadline", "500ms"]);
        let ran = finish(operation.env("SUTURE_LOG", "suture_process=debug"));
        ran.outcome() == "refused" && ran.stderr.contains("code was loaded or unloaded")
    };
    assert!(["apply", "revert"].into_iter().cycle().take(100).any(is_refused));
    assert_eq!(target.ask("maps"), "ended");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(0));
    assert_eq!(target.ask("5"), NEW);
}

#[test]
fn each_signal_of_the_program_arrives_once() {
    let (pair, mut target) = napping();
    assert_eq!(target.ask("stay"), "stays");
    let mut patcher = Patcher::start(&pair.operation(&["apply"], &target, &LONG));
    for round in 0..10 {
        patcher.until(WAITS);
        for sent in 1..=10 {
            assert_eq!(target.ask("signal"), (round * 10 + sent).to_string());
        }
    }
    assert_eq!(target.ask("go"), "goes");
    assert_eq!(patcher.outcome(), "done");
    assert_eq!([target.ask("5"), target.ask("handled")], [NEW, "100"]);
}

#[test]
fn a_patcher_killed_while_it_waits_leaves_a_working_process() {
    let (pair, mut target) = napping();
    assert_eq!(target.ask("tolerate"), "tolerates");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).outcome(), "done");
    let mut number = 1;
    loop {
        assert_eq!(pair.operate(&["toggle", "on"], &target, &LONG).exit, Some(0));
        let finished = pair.operate_killed(&["toggle", "off"], &target, number);
        let is_new = target.ask("5") == NEW;
        assert_eq!(is_new, pair.state(&target) == "on", "killed behind call {number}");
        if finished {
            break;
        }
        number += stride();
    }
    assert_eq!(target.ask("handled"), "0");
}

/// A suspended patcher would keep the thread stopped once it has returned.
#[test]
fn the_terminal_does_not_suspend_an_operation() {
    let pair = Pair::build("c/busy.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    server(&target, INSIDE);
    let mut patcher = Patcher::start(&pair.operation(&["apply"], &target, &LONG));
    patcher.until(WAITS);
    for signal in ["TSTP", "TTIN", "TTOU"] {
        let sent = std::process::Command::new("kill").args(["-s", signal, &patcher.pid()]).status();
        assert!(sent.unwrap().success());
    }
    assert_eq!(target.ask("leave"), "left");
    assert_eq!(patcher.outcome(), "done");
}
