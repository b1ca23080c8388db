//! Several patchers and one process: at the same time, and one after another that was killed.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::busy::{INSIDE, server};
use crate::permission::{Nobody, users_may_trace};
use crate::support::{LONG, Pair, Patcher, Ran, Target, finish};
use crate::surroundings::{Helper, answers, assert_new, assert_old, refused, require_root, until};

/// How somebody applies a patch, with a deadline.
type By<'b> = &'b dyn Fn(&Target, &str) -> Command;

/// An operation by somebody who keeps the journal elsewhere.
fn elsewhere(pair: &Pair, verb: &str, target: &Target, more: &[&str]) -> Command {
    let mut command = pair.operation(&[verb], target, more);
    command.env("SUTURE_STATE_DIR", pair.directory().join("elsewhere"));
    command
}

#[test]
fn many_patchers_at_once_take_turns() {
    const PATCHERS: usize = 8;
    let pair = Pair::build("c/churn.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    for round in 0..6 {
        let (verb, answer) = if round % 2 == 0 { ("apply", "52") } else { ("revert", "51") };
        let patcher = || pair.operate(&[verb], &target, &["--deadline", "60s"]);
        let ran: Vec<Ran> = std::thread::scope(|scope| {
            let running: Vec<_> = (0..PATCHERS).map(|_| scope.spawn(patcher)).collect();
            running.into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        let count = |outcome: &str| ran.iter().filter(|ran| ran.outcome() == outcome).count();
        assert_eq!((count("done"), count("already")), (1, PATCHERS - 1), "{ran:?}");
        assert_eq!(target.ask("5"), answer);
    }
}

/// A patcher that can't wait reports the holder of whichever lock blocks it.
#[test]
fn the_lock_holder_is_named() {
    let pair = answers();
    let mut target = pair.start();
    assert_old(&mut target);
    assert_eq!(pair.operate(&["revert"], &target, &[]).outcome(), "already");
    let beside = std::fs::read_dir(pair.directory().join("state")).unwrap();
    let beside =
        beside.map(|entry| entry.unwrap().path()).find(|path| path.extension().is_some_and(|e| e == "lock"));
    for lock in [PathBuf::from(format!("/proc/{}/mem", target.pid())), beside.expect("a lock")] {
        let mut flock = Command::new("flock");
        let held = Helper(flock.arg("--no-fork").arg(&lock).args(["sleep", "600"]).spawn().expect("flock"));
        let refusal = || pair.operate(&["revert"], &target, &["--deadline", "0"]);
        until("the other patcher", || refusal().code() == "another-surgeon");
        refused(&refusal(), "another-surgeon", &[&format!("(process {})", held.0.id())]);
        drop(held);
        until("its end", || refusal().code() != "another-surgeon");
    }
    assert_eq!(pair.operate(&["apply"], &target, &[]).outcome(), "done");
    assert_new(&mut target);
}

#[test]
fn patchers_with_different_state_directories_take_turns() {
    let pair = Pair::build("c/busy.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    server(&target, INSIDE);
    let mut first = Patcher::start(&pair.operation(&["apply"], &target, &LONG));
    first.until_it_tries_again();
    let holder = first.pid();
    let at_once = finish(&mut elsewhere(&pair, "apply", &target, &["--deadline", "0"]));
    refused(&at_once, "another-surgeon", &[&format!("(process {holder})")]);
    assert_eq!(pair.ps(&target)["pid"], target.pid(), "to look takes no lock");
    let mut second = Patcher::start(&elsewhere(&pair, "revert", &target, &LONG));
    second.until(&format!("waiting for another patcher holder={holder}"));
    assert_eq!(target.ask("leave"), "left");
    assert_eq!((first.outcome(), second.outcome()), ("done".to_owned(), "done".to_owned()));
    assert_eq!((pair.state(&target), target.ask("5")), ("none".to_owned(), "6".to_owned()));
    assert_eq!(finish(&mut elsewhere(&pair, "apply", &target, &LONG)).outcome(), "done");
    assert_eq!(target.ask("5"), "1006");
}

/// The owner of a process and root, who share no directory at all.
#[test]
fn root_and_the_owner_take_turns() {
    require_root();
    assert!(users_may_trace(), "the kernel lacks what this test needs");
    let pair = Pair::build("c/busy.c", "gcc -O2");
    pair.diff();
    let nobody = Nobody::new(&pair);
    let by_root =
        |target: &Target, deadline: &str| pair.operation(&["apply"], target, &["--deadline", deadline]);
    let by_owner = |target: &Target, deadline: &str| {
        let mut command = nobody.command(&nobody.suture);
        command.args(["--json", "apply", "--deadline", deadline]).arg(&pair.delta);
        command.args(["--pid", &target.pid().to_string()]);
        command
    };
    for (first, second) in [(&by_root as By<'_>, &by_owner as By<'_>), (&by_owner, &by_root)] {
        let mut target = Target::start(nobody.command(&pair.old));
        server(&target, INSIDE);
        let mut holder = Patcher::start(&first(&target, "300s"));
        holder.until_it_tries_again();
        let refusal = finish(&mut second(&target, "0"));
        refused(&refusal, "another-surgeon", &[&format!("(process {})", holder.pid())]);
        assert_eq!(target.ask("leave"), "left");
        assert_eq!(holder.outcome(), "done");
        assert_eq!(finish(&mut second(&target, "300s")).outcome(), "already");
        assert_eq!(target.ask("5"), "1006");
    }
}

/// Whether the kernel has a file for each process that is the same in all mounts of `/proc`.
fn has_files_of_processes() -> bool {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let mut numbers = release.split('.').map_while(|number| number.trim().parse::<u32>().ok());
    (numbers.next(), numbers.next()) >= (Some(6), Some(9))
}

/// As an agent in a container that shares the processes of its machine does.
#[test]
fn patchers_who_look_through_different_mounts_of_proc_take_turns() {
    require_root();
    assert!(has_files_of_processes(), "the kernel lacks what this test needs");
    let pair = Pair::build("c/busy.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    let through_another_mount = |more: &[&str]| {
        let operation = elsewhere(&pair, "apply", &target, more);
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", "mount -t proc proc /proc && exec \"$0\" \"$@\""]);
        command.arg(operation.get_program()).args(operation.get_args());
        command.envs(operation.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command
    };
    server(&target, INSIDE);
    let mut first = Patcher::start(&pair.operation(&["apply"], &target, &LONG));
    first.until_it_tries_again();
    let refusal = finish(&mut through_another_mount(&["--deadline", "0"]));
    refused(&refusal, "another-surgeon", &[&format!("(process {})", first.pid())]);
    let mut second = Patcher::start(&through_another_mount(&LONG));
    second.until(&format!("waiting for another patcher holder={}", first.pid()));
    assert_eq!(target.ask("leave"), "left");
    assert_eq!((first.outcome(), second.outcome()), ("done".to_owned(), "already".to_owned()));
    assert_eq!((pair.state(&target), target.ask("5")), ("on".to_owned(), "1006".to_owned()));
}

#[test]
fn a_waiting_patcher_takes_over_from_a_killed_one() {
    let pair = Pair::build("c/busy.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    server(&target, INSIDE);
    let mut first = Patcher::start(&pair.operation(&["apply"], &target, &LONG));
    first.until_it_tries_again();
    let mut second = Patcher::start(&elsewhere(&pair, "apply", &target, &LONG));
    second.until("waiting for another patcher");
    drop(first);
    second.until_it_tries_again();
    assert_eq!(target.ask("leave"), "left");
    assert_eq!(second.outcome(), "done");
    assert_eq!(target.ask("5"), "1006");
}

/// Whether the entry point of a process is borrowed, by the journal of its patcher.
fn is_borrowed(state: &Path, target: &Target) -> bool {
    let of_target = format!("{}-", target.pid());
    let is_its = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        name.starts_with(&of_target) && name.ends_with(".journal")
    };
    let entries = std::fs::read_dir(state).into_iter().flatten();
    let journal = entries.map(|entry| entry.unwrap().path()).find(is_its);
    let text = journal.map_or_else(String::new, |path| std::fs::read_to_string(path).unwrap());
    text.rfind("\"lent\"")
        .is_some_and(|lent| text.rfind("\"returned\"").is_none_or(|returned| returned < lent))
}

/// Kills patchers on fresh processes, at closely spaced calls while the entry point is borrowed.
/// Runs `prepare` on each process first. Passes those left with a borrowed entry point to `then`,
/// with the call number.
fn killed_while_borrowed(
    pair: &Pair,
    prepare: impl Fn(&mut Target),
    mut then: impl FnMut(&mut Target, usize),
) {
    const FAR: usize = 12;
    const NEAR: usize = 3;
    let state = pair.directory().join("state");
    let (mut number, mut lent) = (FAR, 0);
    loop {
        let mut target = pair.start();
        assert_old(&mut target);
        prepare(&mut target);
        let finished = pair.operate_killed(&["apply"], &target, number);
        let is_borrowed = is_borrowed(&state, &target);
        if is_borrowed {
            then(&mut target, number);
            lent += 1;
        }
        if finished || lent > 0 && !is_borrowed {
            break;
        }
        number += if is_borrowed { NEAR } else { FAR };
    }
    assert!(lent > 10, "the entry point was lent behind {lent} calls, up to the {number}th");
}

/// Without the journal the entry point's original bytes are lost. It never runs again, so the stub
/// may stay, but the next patcher must recognize it.
#[test]
fn a_journal_that_is_lost_with_its_patcher_is_not_missed() {
    let pair = answers();
    killed_while_borrowed(
        &pair,
        |_| {},
        |target, number| {
            std::fs::remove_dir_all(pair.directory().join("state")).unwrap();
            let verbs =
                if number % 2 == 0 { ["apply", "revert", "apply"] } else { ["revert", "apply", "revert"] };
            for verb in verbs {
                let ran = pair.operate(&[verb], target, &[]);
                assert_eq!(ran.exit, Some(0), "{verb} after a kill behind call {number}: {ran:?}");
                if verb == "apply" { assert_new(target) } else { assert_old(target) }
            }
        },
    );
}

fn send(target: &Target, signal: &str) {
    let sent = Command::new("kill").args(["-s", signal, &target.pid().to_string()]).status();
    assert!(sent.unwrap().success(), "{signal}");
}

fn until_it_stands(target: &Target) {
    let stat = format!("/proc/{}/stat", target.pid());
    until("the stop", || std::fs::read_to_string(&stat).unwrap().contains(") T "));
}

/// A thread borrowed by a killed patcher is stopped, so it has not resumed when the next patcher
/// arrives.
#[test]
fn a_borrowed_thread_resumes_despite_the_next_patcher() {
    let pair = answers();
    let stop = |target: &mut Target| {
        send(target, "STOP");
        until_it_stands(target);
    };
    killed_while_borrowed(&pair, stop, |target, _| {
        until_it_stands(target);
        let ran = pair.operate(&["apply"], target, &["--deadline", "0"]);
        send(target, "CONT");
        match ran.exit {
            Some(0) => assert_new(target),
            _ => refused(&ran, "busy", &["resumes it after a remote call"]),
        }
        assert_eq!(pair.operate(&["revert"], target, &[]).exit, Some(0));
        assert_old(target);
    });
}
