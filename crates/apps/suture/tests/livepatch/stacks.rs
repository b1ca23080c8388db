//! Threads blocked in coroutines, signal handlers or generated code. Quiescent processes are
//! patched, busy threads are named, and unverifiable stacks are reported.

use std::process::Command;

use crate::support::{Pair, Ran, Target};
use crate::surroundings::{refused, until, until_it_reads};

/// The answer of `elsewhere.c` to 5.
const OLD: &str = "6";
const NEW: &str = "1006";

fn waiting(pair: &Pair, way: &str) -> Target {
    let mut target = pair.start();
    assert_eq!(target.ask(way), way);
    target
}

fn back_and_forth(pair: &Pair, target: &mut Target, way: &str) {
    assert_eq!(target.ask("5"), OLD, "{way}");
    for (verb, answer) in [("apply", NEW), ("revert", OLD)] {
        let ran = pair.operate(&[verb], target, &["--deadline", "20s"]);
        assert_eq!(ran.outcome(), "done", "{way}: {verb}: {ran:?}");
        assert_eq!(target.ask("5"), answer, "{way}: {verb}");
    }
}

fn tried_once(pair: &Pair, way: &str) -> Ran {
    let mut target = waiting(pair, way);
    assert_eq!(target.ask("5"), OLD, "{way}");
    until_it_reads(&target);
    let ran = pair.operate(&["apply"], &target, &["--deadline", "0"]);
    assert_eq!(target.ask("5"), OLD, "{way}");
    ran
}

#[test]
fn all_stacks_of_a_thread_are_checked() {
    let pair = Pair::build("c/elsewhere.c", "gcc -O2");
    pair.diff();
    for way in [
        "malloc",
        "mmap",
        "guarded",
        "data",
        "deep",
        "thread",
        "after others",
        "entry",
        "zero",
        "dummy",
        "signal",
        "generated",
        "first ends",
    ] {
        back_and_forth(&pair, &mut waiting(&pair, way), way);
    }
    for way in ["inside generated", "inside linked"] {
        refused(&tried_once(&pair, way), "busy", &["is in answer"]);
    }
    // Nobody can tell where the generated code will jump, nor where the thread has left its own
    // stack.
    let ran = tried_once(&pair, "inside generated, jump");
    refused(&ran, "unknown-stack", &["no unwind table covers", "generated code", "answer"]);
    refused(
        &tried_once(&pair, "inside unlinked"),
        "unknown-stack",
        &["another stack than its own", "answer"],
    );
}

#[test]
fn static_programs_have_such_stacks_too() {
    let pair = Pair::build("c/elsewhere.c", "gcc -O2 -static -Wl,--build-id");
    pair.diff();
    for way in ["malloc", "data", "entry", "generated"] {
        back_and_forth(&pair, &mut waiting(&pair, way), way);
    }
    refused(&tried_once(&pair, "inside linked"), "busy", &["is in answer"]);
}

#[test]
fn a_program_started_through_its_loader_is_recognised() {
    let pair = Pair::build("c/elsewhere.c", "gcc -O2");
    pair.diff();
    let mut command = Command::new("/lib64/ld-linux-x86-64.so.2");
    command.arg("--argv0").arg("another name").arg(&pair.old);
    let mut target = Target::start(command);
    assert_eq!(target.ask("plain"), "plain");
    back_and_forth(&pair, &mut target, "through its loader");
}

#[test]
fn a_busy_start_function_is_named_as_such() {
    let pair = Pair::build("c/first.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    assert_eq!(target.ask("a line"), "a line");
    until_it_reads(&target);
    let ran = pair.operate(&["apply"], &target, &["--deadline", "0"]);
    refused(&ran, "busy", &["is in serve", "returns only when it ends"]);
}

#[test]
fn journals_of_processes_that_have_ended_are_removed() {
    let pair = Pair::build("c/busy.c", "gcc -O2");
    pair.diff();
    let journals = || {
        let files = std::fs::read_dir(pair.directory().join("state")).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        let mut pids: Vec<i32> = names.map(|name| name.split('-').next().unwrap().parse().unwrap()).collect();
        pids.sort_unstable();
        pids.dedup();
        pids
    };
    let mut target = pair.start();
    for _ in 0..3 {
        let next = pair.start();
        assert_eq!(pair.operate(&["revert"], &target, &[]).exit, Some(0));
        let (ended, living) = (target.pid(), next.pid());
        drop(target);
        until("the process has ended", || !std::path::Path::new(&format!("/proc/{ended}")).exists());
        assert_eq!(pair.operate(&["revert"], &next, &[]).exit, Some(0));
        assert_eq!(journals(), [living]);
        target = next;
    }
}
