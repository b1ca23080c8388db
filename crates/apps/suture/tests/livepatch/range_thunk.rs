//! Library objects that the fix is the first to use. The old build has no copy relocations for
//! them, so new code reaches them in the library.

use std::process::Command;

use crate::libraries::go_through;
use crate::support::{Pair, Target};

/// Expected output of `far.c`. Old code only prints `optind`, and new code counts its calls. The
/// output also says whether unwinding reached `main` from each instruction.
struct Variables {
    calls: i32,
    optind: i32,
}

impl Variables {
    fn ask(&mut self, target: &mut Target, is_new: bool) {
        for x in [3, 4] {
            let answer = if is_new {
                self.calls += 1;
                self.optind = x + 6;
                self.calls * 1_000_000 + 211_111
            } else {
                x * 1001
            };
            assert_eq!(target.ask(&x.to_string()), format!("{answer} {} found", self.optind));
        }
    }
}

fn start(pair: &Pair) -> Target {
    let mut command = Command::new(&pair.old);
    command.env("TZ", "UTC");
    Target::start(command)
}

fn variables(compiler: &str) {
    let pair = Pair::build("c/far.c", compiler);
    let report = pair.diff();
    let changed: Vec<_> = report["changed"].as_array().unwrap().iter().map(|f| f["name"].clone()).collect();
    assert_eq!(changed, ["work"], "{report}");
    let mut target = start(&pair);
    let mut variables = Variables { calls: 0, optind: 1 };
    variables.ask(&mut target, false);
    go_through(&pair, &mut target, |target, verb, is_new| {
        if verb == "apply" {
            variables.calls = 0;
        }
        variables.ask(target, is_new);
    });
}

/// A thread in a range-extension thunk counts as inside its function.
#[test]
fn no_thread_is_left_in_a_range_thunk() {
    let pair = Pair::build("c/far.c", "gcc -O2");
    pair.diff();
    let mut target = start(&pair);
    assert_eq!(pair.operate(&["apply"], &target, &[]).outcome(), "done");
    assert_eq!(target.ask("3!"), "held");
    let ran = pair.operate(&["revert"], &target, &["--deadline", "100ms"]);
    assert_eq!((ran.code(), ran.exit), ("busy", Some(4)), "{ran:?}");
    let why = ran.json["results"][0]["reason"].as_str().unwrap_or_default();
    assert!(why.contains("is in work"), "{why}");
    assert_eq!(target.ask(""), "1211111 9 found");
    assert_eq!(pair.operate(&["revert"], &target, &[]).outcome(), "done");
    assert_eq!(target.ask("3!"), "3003 9 found");
}

fn classes(compiler: &str) {
    let pair = Pair::build("cpp/far.cpp", compiler);
    pair.diff();
    let mut target = pair.start();
    go_through(&pair, &mut target, |target, _, is_new| {
        let answers = if is_new { ["91", "10", "-109"] } else { ["3003", "4004", "9002"] };
        assert_eq!(["3", "4", "9"].map(|x| target.ask(x)), answers);
    });
}

macro_rules! scenarios {
    ($($name:ident: $scenario:ident($compiler:literal);)*) => {
        $(#[test] fn $name() { $scenario($compiler); })*
    };
}

scenarios! {
    variables_gcc_o0: variables("gcc -O0");
    variables_gcc_o2: variables("gcc -O2");
    variables_gcc_os_fixed_address: variables("gcc -Os -no-pie -fno-pie");
    variables_gcc_o2_fixed_address: variables("gcc -O2 -no-pie -fno-pie");
    variables_clang_o0_fixed_address_lld: variables("clang -O0 -no-pie -fno-pie -fuse-ld=lld");
    variables_clang_o2_fixed_address: variables("clang -O2 -no-pie -fno-pie");
    classes_gcc_o0: classes("g++ -O0");
    classes_gcc_o2: classes("g++ -O2");
    classes_gcc_o2_fixed_address: classes("g++ -O2 -no-pie -fno-pie");
    classes_clang_o0_fixed_address_lld: classes("clang++ -O0 -no-pie -fno-pie -fuse-ld=lld");
    classes_clang_o2_fixed_address: classes("clang++ -O2 -no-pie -fno-pie");
}
