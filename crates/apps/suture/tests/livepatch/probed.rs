//! Somebody sets probes on the functions that a patch replaces: the program goes on, the new code
//! runs, and the probes count.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use suture_process::TargetProcess;

use crate::probes::{At, Probes};
use crate::support::{Pair, Target};
use crate::surroundings::require_root;

/// Functions of `probed.c` that a probe may be set on while the patch is on.
const OPEN: [&str; 6] = ["same", "saves", "saves_other", "room", "large_room", "tests"];
const OLD: &str = "6 6 6 6 6 6 6 6";
const NEW: &str = "1006 1006 1006 1006 1006 1006 1006 1006";

#[test]
fn probes_on_replaced_functions_count_and_harm_nobody() {
    require_root();
    let pair = Pair::build("c/probed.c", "gcc -O2 -fcf-protection=none");
    let report = pair.diff();
    let notes = report["notes"].to_string();
    assert!(notes.contains("closed, loops") && notes.contains("-fcf-protection=branch"), "{notes}");
    let mut target = pair.start();
    assert_eq!(target.ask("5"), OLD);
    let applied = pair.operate(&["apply"], &target, &[]);
    assert_eq!(applied.outcome(), "done");
    assert!(applied.stderr.contains("closed, loops") && applied.stderr.contains("uprobe"), "{applied:?}");
    assert_eq!(target.ask("5"), NEW);
    let probes = Probes::set(&pair.old, &OPEN, At::Entry);
    let mut asked = 0;
    let mut both = |target: &mut Target, answer: &str| {
        assert_eq!(target.ask("5"), answer);
        asked += 1;
        assert_eq!(probes.hits(), vec![asked; OPEN.len()]);
    };
    both(&mut target, NEW);
    for (verb, answer) in
        [(&["toggle", "off"][..], OLD), (&["toggle", "on"], NEW), (&["revert"], OLD), (&["apply"], NEW)]
    {
        let ran = pair.operate(verb, &target, &[]);
        assert_eq!(ran.outcome(), "done", "{verb:?}: {ran:?}");
        both(&mut target, answer);
    }
    probes.enable("0");
    assert_eq!(target.ask("5"), NEW);
    assert_eq!(pair.operate(&["revert"], &target, &[]).outcome(), "done");
    assert_eq!(target.ask("5"), OLD);
}

/// The jump in `closed` covers the instructions at the offsets 0 and 3.
#[test]
fn probes_on_the_bytes_of_a_jump_refuse_the_switch_or_end_the_protection() {
    require_root();
    let pair = Pair::build("c/probed.c", "gcc -O2 -fcf-protection=none");
    pair.diff();
    for offset in [0, 3] {
        let mut target = pair.start();
        assert_eq!(target.ask("5"), OLD);
        let probes = Probes::set(&pair.old, &["closed"], At::Offset(offset));
        assert_eq!(pair.operate(&["apply"], &target, &[]).code(), "foreign-code");
        probes.enable("0");
        assert_eq!(pair.operate(&["apply", "--dark"], &target, &[]).outcome(), "done");
        probes.enable("1");
        assert_eq!(pair.operate(&["toggle", "on"], &target, &[]).code(), "foreign-code");
        assert_eq!(target.ask("5"), OLD);
        probes.enable("0");
        assert_eq!(pair.operate(&["toggle", "on"], &target, &[]).outcome(), "done");
        assert!(target.is_protected());
        // Not every kernel sets a probe on bytes that differ from the file. A debugger always does.
        set_breakpoint(&pair, &target, offset);
        assert!(!target.is_protected());
    }
}

fn set_breakpoint(pair: &Pair, target: &Target, offset: usize) {
    let file = std::fs::read(&pair.old).unwrap();
    let build = suture_elf::Build::parse(&file).unwrap();
    let entry = build.symbols().iter().find(|symbol| symbol.name == "closed").unwrap().address;
    let process = TargetProcess::examine(target.pid()).unwrap();
    let bias = process.modules.iter().find(|module| module.is_executable).unwrap().bias;
    let memory = File::options().write(true).open(format!("/proc/{}/mem", target.pid())).unwrap();
    memory.write_all_at(&[0xcc], bias + entry + offset as u64).unwrap();
}
