//! What the kernel tells the agent about real processes: requests to stop, forks and exits.

use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{Agent, LONG_PROBATION};
use crate::support::{Pair, Target};
use crate::surroundings::{own_build, require_root, until};

const SOURCE: &str = "c/service_life.c";

impl Agent<'_> {
    fn knows(&self, target: &Target, state: &str) -> bool {
        let status = self.bundle_status();
        let mut processes = status["processes"].as_array().into_iter().flatten();
        processes.any(|process| process["pid"] == target.pid() && process["state"] == state)
    }

    /// Starts the program, and waits until the agent has seen it patched.
    fn patched(&self, arguments: &[&str]) -> Target {
        let mut command = Command::new(&self.pair.old);
        command.args(arguments);
        let mut target = Target::start(command);
        until("the patch", || self.knows(&target, "on"));
        assert_eq!(target.ask(""), "new");
        target
    }

    fn until_it_has_lost(&self, target: &Target) {
        until("the end", || !self.knows(target, "on"));
    }

    fn until_harm(&self, words: &str) {
        until("the rollback", || self.bundle_status()["probation"] == "failed");
        let status = self.bundle_status();
        assert!(status["why"].as_str().unwrap().contains(words), "{status}");
    }
}

fn watching(pair: &Pair) -> Agent<'_> {
    // Only root hears the kernel's process events.
    require_root();
    Agent::start(pair, LONG_PROBATION)
}

#[test]
fn restarts_short_runs_and_crashes_of_other_programs_are_no_harm() {
    let pair = own_build(SOURCE);
    let agent = watching(&pair);
    for _ in 0..4 {
        let service = agent.patched(&[]);
        kill(Pid::from_raw(service.pid()), Signal::SIGTERM).unwrap();
        agent.until_it_has_lost(&service);
    }
    let mut service = agent.patched(&[]);
    assert_eq!(service.ask("shell"), "new");
    for _ in 0..4 {
        let mut test = agent.patched(&["-t"]);
        test.send("exit");
        agent.until_it_has_lost(&test);
    }
    assert_eq!(agent.bundle_status()["probation"], "running");
}

#[test]
fn repeated_exits_and_kills_that_nobody_has_asked_for_are_harm() {
    for (line, words) in [("exit", "exit code 1, 3 times"), ("kill", "(SIGKILL), 3 times")] {
        let pair = own_build(SOURCE);
        let agent = watching(&pair);
        for _ in 0..3 {
            let mut service = agent.patched(&[]);
            service.send(line);
            agent.until_it_has_lost(&service);
        }
        agent.until_harm(words);
    }
}

#[test]
fn a_child_that_crashes_at_once_is_harm() {
    for line in ["child", "grandchild"] {
        let pair = own_build(SOURCE);
        let agent = watching(&pair);
        let mut service = agent.patched(&[]);
        service.ask(line);
        agent.until_harm("has crashed: signal 11");
        agent.until_patch_is(&service, "none");
    }
}

#[test]
fn children_that_crashed_before_the_bundle_came_may_go_on_so() {
    let pair = own_build(SOURCE);
    let mut service = pair.start();
    let agent = Agent::prepare(&pair, LONG_PROBATION);
    std::fs::remove_file(agent.bundle()).unwrap();
    let agent = agent.restarted();
    let mut crash = |times| (0..times).for_each(|_| drop(service.ask("child")));
    crash(5);
    std::fs::rename(&pair.delta, agent.bundle()).unwrap();
    until("the patch", || agent.bundle_status()["processes"][0]["state"] == "on");
    crash(3);
    // Events come in order, so the agent has heard of the crashes when it has seen this.
    let _witness = agent.patched(&["-t"]);
    assert_eq!(agent.bundle_status()["probation"], "running");
    crash(30);
    agent.until_harm("before the patch");
}

#[test]
fn checks_may_fail_during_a_reload() {
    let pair = own_build(SOURCE);
    let ill = pair.directory().join("ill");
    // Each failure makes the file one byte longer.
    let script = "test ! -e $0 || { echo >> $0; false; }";
    let check = format!(
        "[[patch.check]]\ncommand = ['sh', '-c', '{script}', '{}']\nevery = '20ms'\nfailures = 1\n",
        ill.display()
    );
    let agent = Agent::start(&pair, &format!("{LONG_PROBATION}{check}"));
    let service = agent.patched(&[]);
    kill(Pid::from_raw(service.pid()), Signal::SIGHUP).unwrap();
    std::fs::write(&ill, "").unwrap();
    until("five failures", || ill.metadata().unwrap().len() >= 5);
    assert_eq!(agent.bundle_status()["probation"], "running");
}
