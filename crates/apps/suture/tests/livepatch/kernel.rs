//! Targets that are stopped, frozen or probed, have kernel workers, or share their memory.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::probes::{At, Probes};
use crate::support::{Pair, Target};
use crate::surroundings::{answers, assert_new, assert_old, back_and_forth, refused, require_root, until};

/// A stopped process is patched and stays stopped. It is either in a wait or at the end of the call
/// that wrote its last answer.
#[test]
fn a_stopped_process_stays_stopped() {
    let pair = answers();
    let mut target = pair.start();
    assert_old(&mut target);
    let pid = target.pid();
    let signal = |name: &str| {
        let sent = Command::new("kill").args(["-s", name, &pid.to_string()]).status();
        assert!(sent.unwrap().success());
    };
    let states = || -> Vec<char> {
        let threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
        let stat =
            threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("stat")).ok());
        stat.filter_map(|stat| stat.rsplit_once(") ")?.1.chars().next()).collect()
    };
    let is_stopped = || states().iter().all(|state| *state == 'T');
    let there_and_back = [("apply", assert_new as fn(&mut Target)), ("revert", assert_old)];
    for (verb, check) in std::iter::repeat_n(there_and_back, 10).flatten() {
        signal("STOP");
        until("the stop", is_stopped);
        let ran = pair.operate(&[verb], &target, &["--deadline", "20s"]);
        assert_eq!(ran.outcome(), "done", "{ran:?}");
        until("the stop again", is_stopped);
        signal("CONT");
        assert_eq!(pair.state(&target), if verb == "apply" { "on" } else { "none" });
        check(&mut target);
    }
}

/// A control group.
struct Group(std::path::PathBuf);

impl Group {
    /// Creates a cgroup v2 group.
    fn make() -> Option<Self> {
        Self::make_in(|mount| mount.contains(" - cgroup2 "))
    }

    /// One that limits memory, with the names of its files for limit and use.
    fn of_memory() -> Option<(Self, &'static str, &'static str)> {
        let first = || Self::make_in(|mount| mount.contains(" - cgroup ") && mount.ends_with(",memory"));
        let files = [("memory.max", "memory.current"), ("memory.limit_in_bytes", "memory.usage_in_bytes")];
        let made = [Self::make(), first()].into_iter().zip(files);
        let mut made = made.filter_map(|(group, (limit, usage))| Some((group?, limit, usage)));
        made.find(|(group, limit, _)| group.0.join(limit).exists())
    }

    fn make_in(is_it: impl Fn(&str) -> bool) -> Option<Self> {
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap();
        let hierarchy = mounts.lines().find(|line| is_it(line))?;
        let path =
            Path::new(hierarchy.split(' ').nth(4)?).join(format!("suture-test-{}", std::process::id()));
        std::fs::create_dir(&path).ok()?;
        Some(Self(path))
    }

    fn get(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.join(file)).unwrap().trim().to_owned()
    }

    fn set(&self, file: &str, value: &str) {
        std::fs::write(self.0.join(file), value).unwrap();
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // Its processes have only just been killed.
        let begun = Instant::now();
        while std::fs::remove_dir(&self.0).is_err() && begun.elapsed() < Duration::from_secs(5) {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// What `doctor` says in a container that shares only the pids with its machine, and has run `setup`.
/// The process joins `group`, in whose directory `prepare` then runs. The machine is a pid namespace.
fn diagnosis_in_container(group: &Group, prepare: &str, setup: &str) -> String {
    let script = format!(
        "sleep infinity & until grep -q sleep /proc/$!/comm; do :; done
         echo $! > cgroup.procs && {prepare} &&
         unshare --cgroup --mount sh -c 'mount -t tmpfs tmpfs /sys/fs/cgroup && {setup} && exec \"$0\" doctor $1' \"$0\" $!"
    );
    let mut command = Command::new("unshare");
    command.args(["--pid", "--fork", "--mount-proc", "sh", "-c", &script, env!("CARGO_BIN_EXE_suture")]);
    let text = String::from_utf8(command.current_dir(&group.0).output().unwrap().stdout).unwrap();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_frozen_process_is_refused_until_it_is_thawed() {
    require_root();
    let pair = answers();
    let group =
        Group::make().expect("there is no unified hierarchy of control groups that can be written here");
    let mut target = pair.start();
    assert_old(&mut target);
    group.set("cgroup.procs", &target.pid().to_string());
    group.set("cgroup.freeze", "1");
    let is_frozen = || std::fs::read_to_string(group.0.join("cgroup.events")).unwrap().contains("frozen 1");
    until("the frost", is_frozen);
    refused(&pair.operate(&["apply"], &target, &[]), "frozen", &["paused"]);
    assert!(pair.ps(&target)["why"].as_str().unwrap().contains("frozen"));
    let diagnosis =
        diagnosis_in_container(&group, "until grep -q 'frozen 1' cgroup.events; do :; done", "true");
    assert!(diagnosis.contains("frozen"), "{diagnosis}");
    group.set("cgroup.freeze", "0");
    until("the thaw", || !is_frozen());
    back_and_forth(&pair, &mut target);
    drop(target);
}

/// One more page would trigger the OOM killer, so the patcher allocates none.
#[test]
fn a_process_whose_group_has_no_memory_left_is_refused_and_lives() {
    require_root();
    let pair = Pair::build("c/locked.c", "gcc -O2");
    pair.diff();
    let (group, limit, usage) = Group::of_memory()
        .expect("there is no hierarchy of control groups here in which memory can be limited");
    let mut command = Command::new("sh");
    let procs = group.0.join("cgroup.procs");
    let mut target = Target::start({
        command.args(["-c", "echo 0 >\"$0\" && exec \"$1\""]).arg(procs).arg(&pair.old);
        command
    });
    assert_eq!(target.ask("5"), "5");
    let maps = || std::fs::read_to_string(format!("/proc/{}/maps", target.pid())).unwrap();
    let before = maps();
    if limit == "memory.limit_in_bytes" {
        // The limit can't get this low, but trying drains the per-CPU charge caches.
        let _ = std::fs::write(group.0.join(limit), "4096");
    }
    group.set(limit, &group.get(usage));
    let words = ["control group", "bytes left"];
    refused(&pair.operate(&["apply"], &target, &[]), "no-resources", &words);
    let process = pair.ps(&target);
    assert_eq!(process["patchable"], false, "{process}");
    assert!(process["why"].as_str().unwrap().contains("control group"), "{process}");
    assert_eq!((maps(), target.ask("6")), (before, "6".to_owned()));

    let more: u64 = group.get(usage).parse().unwrap();
    group.set(limit, &(more + (4 << 20)).to_string());
    assert_eq!(pair.operate(&["apply"], &target, &[]).outcome(), "done");
    assert_eq!(target.ask("6"), "1006");
    // A rollback works even with less headroom than applying may need.
    let more: u64 = group.get(usage).parse().unwrap();
    group.set(limit, &(more + (512 << 10)).to_string());
    for (verb, answer) in [(&["toggle", "off"][..], "6"), (&["revert"], "6")] {
        assert_eq!(pair.operate(verb, &target, &[]).outcome(), "done", "{verb:?}");
        assert_eq!(target.ask("6"), answer);
    }
    drop(target);

    for (setup, expected) in [("true", "bytes left"), ("mount -t tmpfs tmpfs /proc/1", "is unknown")] {
        let diagnosis = diagnosis_in_container(&group, &format!("echo 1000000 > {limit}"), setup);
        assert!(diagnosis.contains(expected), "{diagnosis}");
    }
}

/// A worker that the kernel has made for an `io_uring` runs no code of the program, and what it
/// waits for is not disturbed.
#[test]
fn workers_of_the_kernel_are_left_alone() {
    let pair = Pair::build("c/ring.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    assert_ne!(target.hear(), "no ring", "this test needs io_uring");
    let names = || {
        let threads = std::fs::read_dir(format!("/proc/{}/task", target.pid())).unwrap();
        let name = |thread: std::fs::DirEntry| {
            std::fs::read_to_string(thread.path().join("comm")).unwrap_or_default()
        };
        threads.map(|thread| name(thread.unwrap())).collect::<String>()
    };
    until("the worker", || names().contains("iou-wrk"));
    for _ in 0..10 {
        for (verb, answer) in [("apply", "1005"), ("revert", "5")] {
            let ran = pair.operate(&[verb], &target, &[]);
            assert_eq!(ran.outcome(), "done", "{ran:?}");
            assert_eq!(target.ask("5"), answer);
        }
    }
    assert_eq!(target.ask("finish"), "1", "the read has read its byte");
}

/// Another process in the same address space would not be stopped.
#[test]
fn a_process_that_shares_the_memory_is_named() {
    let pair = Pair::build("c/sharing.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    let children = format!("/proc/{0}/task/{0}/children", target.pid());
    let child = || std::fs::read_to_string(&children).unwrap().trim().to_owned();
    until("the child", || !child().is_empty());
    refused(&pair.operate(&["apply"], &target, &["--deadline", "50ms"]), "shared-memory", &[&child()]);
    assert_eq!(pair.state(&target), "none");
    assert_eq!(target.ask("end"), "ended");
    assert_eq!(pair.operate(&["apply"], &target, &[]).outcome(), "done");
    assert_eq!(target.ask("5"), "1006");
}

/// A probe on the return of `read` hides that `read` returns into the function that is replaced.
#[test]
fn a_return_address_hidden_by_a_probe_is_not_ignored() {
    require_root();
    // Without unwind tables no remote call is needed. No thread could be borrowed for one.
    let pair = Pair::build("c/busy.c", "gcc -O2 -static -fno-asynchronous-unwind-tables");
    pair.diff();
    let probe = Probes::set(&pair.old, &["__libc_read"], At::Return);
    let mut target = pair.start();
    let file = |name: &str| std::fs::read_to_string(format!("/proc/{}/{name}", target.pid())).unwrap();
    let waits = || {
        let threads = std::fs::read_dir(format!("/proc/{}/task", target.pid())).unwrap();
        let calls = threads.map(|thread| std::fs::read_to_string(thread.unwrap().path().join("syscall")));
        calls.filter(|call| call.as_ref().is_ok_and(|call| call.starts_with("0 "))).count()
    };
    until("both threads in read", || waits() == 2);
    assert!(file("maps").contains("[uprobes]"), "the probe is at work");
    refused(&pair.operate(&["apply"], &target, &["--deadline", "0"]), "busy", &["probe"]);
    assert_eq!(pair.state(&target), "none");
    probe.enable("0");
    assert_eq!(target.ask("leave"), "left");
    let ran = pair.operate(&["apply"], &target, &["--deadline", "10s"]);
    assert_eq!(ran.outcome(), "done", "{ran:?}");
    assert_eq!(target.ask("5"), "1006");
}
