//! Targets that may not make memory executable, or are at a limit, are patched or refused with the
//! real cause. `ps` predicts the result.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::support::{Pair, Target, finish, root, run};
use crate::surroundings::{answers, assert_new, assert_old, back_and_forth, refused, require_root};

fn is_patchable(pair: &Pair, target: &Target) {
    let process = pair.ps(target);
    assert_eq!((&process["patchable"], &process["why"]), (&Value::Bool(true), &Value::Null), "{process}");
}

/// `ps` of a process that can't be patched says why.
fn is_predicted(pair: &Pair, target: &Target, word: &str) {
    let process = pair.ps(target);
    assert_eq!(process["patchable"], false, "{process}");
    assert!(process["why"].as_str().unwrap().contains(word), "{process}");
}

fn sealing(pair: &Pair) -> PathBuf {
    let sealed = pair.directory().join("sealed");
    run(Command::new("gcc").args(["-O2", "-o"]).arg(&sealed).arg(root().join("fixtures/c/sealed.c")));
    sealed
}

/// `MemoryDenyWriteExecute=yes` of services, by the kernel and by the filter of older service
/// managers.
#[test]
fn a_process_that_may_not_make_memory_executable_is_patched() {
    let pair = answers();
    let sealed = sealing(&pair);
    for kind in ["mdwe", "filter"] {
        let mut command = Command::new(&sealed);
        let mut target = Target::start({
            command.arg(kind).arg(&pair.old);
            command
        });
        if kind == "mdwe" {
            assert_eq!(target.ask("3"), "44", "this test needs PR_SET_MDWE");
            is_patchable(&pair, &target);
        }
        for _ in 0..2 {
            back_and_forth(&pair, &mut target);
        }
        assert_eq!(pair.operate(&["apply"], &target, &[]).outcome(), "done");
        assert_new(&mut target);
        // No executable mapping is writable.
        let maps = std::fs::read_to_string(format!("/proc/{}/maps", target.pid())).unwrap();
        assert!(
            !maps.lines().any(|line| line.split(' ').nth(1).is_some_and(|bits| bits.contains("wx"))),
            "{maps}"
        );
    }
}

/// `vm.memfd_noexec=2` forbids executable memfds.
#[test]
fn memfds_need_not_be_executable() {
    const SETTING: &str = "/proc/sys/vm/memfd_noexec";
    require_root();
    assert!(Path::new(SETTING).exists(), "the kernel lacks what this test needs");
    let pair = answers();
    let mut command = Command::new("unshare");
    command.args(["--pid", "--fork", "--mount-proc", "--kill-child", "sh", "-c"]);
    command.arg(format!("echo 2 > {SETTING} && exec \"$0\"")).arg(&pair.old);
    let mut target = Target::start_as_child(&mut command);
    is_patchable(&pair, &target);
    back_and_forth(&pair, &mut target);
}

#[test]
fn each_limit_is_named_and_predicted() {
    let pair = answers();
    let mut target = pair.start();
    assert_old(&mut target);
    let limit = |limit: &str| {
        let set = Command::new("prlimit").args(["--pid", &target.pid().to_string(), limit]).status();
        assert!(set.unwrap().success(), "{limit}");
    };
    let limits = [
        ("--as=1:", "--as=unlimited:", "RLIMIT_AS"),
        ("--data=4096:", "--data=unlimited:", "RLIMIT_DATA"),
        ("--nofile=3:", "--nofile=256:", "RLIMIT_NOFILE"),
    ];
    for (low, high, name) in limits {
        limit(low);
        refused(&pair.operate(&["apply"], &target, &["--deadline", "0"]), "no-resources", &[name]);
        is_predicted(&pair, &target, name);
        limit(high);
    }
    is_patchable(&pair, &target);

    // A limit on the patcher is not a limit on the target.
    let mut command = Command::new("sh");
    let limited = command.args(["-c", "ulimit -f 64; exec \"$@\"", "sh"]).arg(env!("CARGO_BIN_EXE_suture"));
    limited.args(["--json", "apply"]).arg(&pair.delta).args(["--pid", &target.pid().to_string()]);
    let ran = finish(limited.env("SUTURE_STATE_DIR", pair.directory().join("state")));
    refused(&ran, "no-resources", &["RLIMIT_FSIZE"]);
    back_and_forth(&pair, &mut target);
}

/// Code that the program has moved to large pages is patched; where the kernel lets nobody write
/// it, the cause is named.
#[test]
fn code_that_moves_is_patched_where_it_can_be_written() {
    const LARGE: &str = "gcc -O2 -static -Wl,-z,max-page-size=0x200000,-z,separate-code";
    let pair = Pair::build("kernels/service.c", LARGE);
    pair.diff();
    let start = |kind: &str| {
        let mut command = Command::new(&pair.old);
        command.arg(kind);
        Target::start(command)
    };
    let until = |target: &mut Target, word: &str| while !target.hear().starts_with(word) {};
    let mut target = start("large");
    until(&mut target, "old");
    for (verb, word) in [("apply", "new"), ("revert", "old")] {
        let ran = pair.operate(&[verb], &target, &[]);
        assert_eq!(ran.outcome(), "done", "{ran:?}");
        until(&mut target, word);
    }
    let mut target = start("shared");
    until(&mut target, "old");
    let maps = || std::fs::read_to_string(format!("/proc/{}/maps", target.pid())).unwrap();
    let before = maps();
    let refusal = pair.operate(&["apply"], &target, &[]);
    refused(&refusal, "unwritable-memory", &["report", "shares with others"]);
    assert_eq!(maps(), before);
}

#[test]
fn a_thread_is_no_process() {
    let pair = Pair::build("c/sleepers.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    assert_eq!(target.ask("threads"), "64");
    let pid = target.pid().to_string();
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    let mut threads = threads.map(|thread| thread.unwrap().file_name().into_string().unwrap());
    let thread = threads.find(|thread| *thread != pid).unwrap();
    let words = [format!("{thread} is a thread of process {pid}")];
    let ps = finish(pair.suture().args(["ps", "--json", "--pid", &thread]));
    let process = &ps.json["processes"][0];
    assert_eq!((&process["patchable"], ps.exit), (&false.into(), Some(4)), "{ps:?}");
    assert!(process["why"].as_str().unwrap().contains(&words[0]), "{ps:?}");
    let mut apply = pair.suture();
    apply.args(["--json", "apply"]).arg(&pair.delta).args(["--pid", &thread]);
    refused(&finish(&mut apply), "thread", &[&words[0]]);
}

/// Stripping prevents making a new delta, but not applying an existing one.
#[test]
fn a_stripped_program_says_what_it_lacks_and_is_patched() {
    let pair = answers();
    let stripped = pair.directory().join("stripped");
    run(Command::new("strip").arg("-o").arg(&stripped).arg(&pair.old));
    let mut target = Target::start(Command::new(&stripped));
    assert_old(&mut target);
    is_patchable(&pair, &target);
    let lacks = |target: &Target| pair.ps(target)["lacks"].clone();
    assert_eq!(lacks(&target), serde_json::json!(["relocations", "symbols", "debug-information"]));
    let ps = pair.suture().args(["ps", "--pid", &target.pid().to_string()]).output().unwrap();
    let ps = String::from_utf8(ps.stdout).unwrap();
    assert!(ps.contains("no relocations, no symbols, no debug information"), "{ps}");
    back_and_forth(&pair, &mut target);
    let mut target = pair.start();
    assert_old(&mut target);
    assert_eq!(lacks(&target), serde_json::json!([]));
}
