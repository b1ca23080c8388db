//! No operation, done or refused, fails a blocking call, trips a seccomp filter or loses a signal
//! handler.

use std::process::Command;

use crate::effort::stride;
use crate::support::{Pair, Target};
use crate::surroundings::refused;

/// Exercises both stops: the borrowed thread, and stop the world.
const STOP_ALL: [&str; 1] = ["--stop-all"];

fn start(pair: &Pair, arguments: &[&str]) -> Target {
    let mut command = Command::new(&pair.old);
    command.args(arguments);
    Target::start(command)
}

fn back_and_forth(pair: &Pair, target: &mut Target, answer: impl Fn(bool) -> String) {
    let verbs: [(&[&str], bool); 4] =
        [(&["apply"], true), (&["toggle", "off"], false), (&["toggle", "on"], true), (&["revert"], false)];
    for (verb, is_new) in verbs {
        let ran = pair.operate(verb, target, &STOP_ALL);
        assert_eq!(ran.outcome(), "done", "{verb:?}: {ran:?}");
        // The second answer follows a wait that began after the operation.
        for _ in 0..2 {
            assert_eq!(target.ask("5"), answer(is_new), "{verb:?}");
        }
    }
}

fn work(is_new: bool) -> String {
    if is_new { "1005" } else { "5" }.to_owned()
}

/// The kernel resumes a sleep with `restart_syscall`. The program never calls it, so a filter built
/// from the program's calls would kill it.
#[test]
fn a_filter_without_restart_syscall_does_not_kill_the_target() {
    let pair = Pair::build("c/waits.c", "gcc -O2");
    pair.diff();
    for kind in ["nanosleep", "clock_nanosleep", "poll", "ppoll", "futex", "epoll_wait", "recvfrom", "int80"]
    {
        let mut target = start(&pair, &[kind, "small"]);
        let first = target.ask("5");
        if first.starts_with("there is no table") {
            continue;
        }
        assert_eq!(first, "5");
        for _ in 0..3 {
            refused(&pair.operate(&["apply"], &target, &[]), "seccomp", &["memfd_create"]);
            assert_eq!(target.ask("5"), "5", "{kind}");
        }
        back_and_forth(&pair, &mut start(&pair, &[kind, "enough"]), work);
    }
    for filter in ["errno", "trap", "continued"] {
        for kind in ["nanosleep", "poll"] {
            back_and_forth(&pair, &mut start(&pair, &[kind, filter]), work);
        }
    }
}

/// A remote call may sleep, which overwrites the borrowed thread's restart state. It may also start
/// threads, which inherit its signal mask.
#[test]
fn a_hook_that_sleeps_and_starts_a_thread_is_noticed_by_nobody() {
    let pair = Pair::build("c/waits.c", "gcc -O2 -DHOOKS");
    pair.diff();
    for kind in ["nanosleep", "clock_nanosleep", "poll", "ppoll", "futex", "epoll_wait", "recvfrom", "int80"]
    {
        let mut target = start(&pair, &[kind]);
        let first = target.ask("5");
        if !first.starts_with("there is no table") {
            assert_eq!(first, "5");
            back_and_forth(&pair, &mut target, work);
        }
    }
}

/// The program handles its own system calls before, during and after patching.
#[test]
fn a_program_that_answers_system_calls_itself_goes_on_doing_so() {
    for hooks in ["", "-DHOOKS"] {
        let pair = Pair::build("c/dispatched.c", &format!("gcc -O2 {hooks}"));
        pair.diff();
        for kind in ["outside", "inside"] {
            let mut target = start(&pair, &[kind]);
            assert_eq!(target.ask("5"), "5 42 0");
            back_and_forth(&pair, &mut target, |is_new| format!("{} 42 0", work(is_new)));
        }
    }
}

/// The borrowed thread restores the setting as it resumes.
#[test]
fn a_program_that_answers_system_calls_itself_survives_a_killed_patcher() {
    let pair = Pair::build("c/dispatched.c", "gcc -O2");
    pair.diff();
    let mut target = start(&pair, &["outside"]);
    assert_ne!(target.ask("5"), "there is no such dispatch");
    for number in (1..).step_by(stride()) {
        let is_over = pair.operate_killed(&["apply"], &target, number);
        let told = target.ask("5");
        assert!(
            told.starts_with("5 42 ") || told.starts_with("1005 42 "),
            "killed behind call {number}: {told}"
        );
        assert_eq!(pair.operate(&["revert"], &target, &[]).exit, Some(0), "killed behind call {number}");
        assert!(target.ask("5").starts_with("5 42 "), "killed behind call {number}");
        if is_over {
            break;
        }
    }
}
