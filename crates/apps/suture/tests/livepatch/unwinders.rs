//! A process loads its first unwinder after it was patched.

use std::process::Command;

use suture_host::engine::engine;
use suture_patch::PatchState;

use crate::support::{LONG, Pair, Target, finish, root, run};

fn program() -> Pair {
    let pair = Pair::build("c/late_unwinder.c", "gcc -O2");
    pair.diff();
    pair
}

fn load_plugin(pair: &Pair, target: &mut Target) {
    load_plugin_with(pair, target, &[]);
}

fn load_plugin_with(pair: &Pair, target: &mut Target, options: &[&str]) {
    let plugin = pair.directory().join("plugin.so");
    let source = root().join("fixtures/cpp/late_plugin.cpp");
    run(Command::new("g++").args(options).args(["-shared", "-fPIC", "-o"]).args([&plugin, &source]));
    assert_eq!(target.ask(plugin.to_str().unwrap()), "1");
}

#[test]
fn a_cpp_plugin_ends_the_protection_until_the_patch_is_applied_again() {
    let pair = program();
    let mut target = pair.start();
    assert_eq!(target.ask("pass"), "11");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).outcome(), "done");
    assert_eq!([target.ask("pass"), target.ask("stack")], ["13", "1"]);
    assert!(target.is_protected(), "nothing can throw yet");
    load_plugin(&pair, &mut target);
    assert!(!target.is_protected());
    assert!(pair.ps(&target)["patches"][0]["reapply"].as_str().unwrap().contains("unwinder"));
    assert_eq!(engine().examine(target.pid()).unwrap().patches[0].1, PatchState::Partly);
    let again = pair.operate(&["apply"], &target, &LONG);
    assert_eq!((again.outcome(), &again.json["results"][0]["attempts"]), ("done", &0.into()), "{again:?}");
    assert!(target.is_protected());
    assert_eq!(target.ask("throw"), "7");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).outcome(), "already");
}

#[test]
fn a_plugin_with_its_own_unwinder_ends_the_protection_and_refuses_the_patch() {
    let pair = program();
    let mut target = pair.start();
    assert_eq!(target.ask("pass"), "11");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).outcome(), "done");
    load_plugin_with(&pair, &mut target, &["-static-libgcc", "-static-libstdc++"]);
    assert!(!target.is_protected());
    assert_eq!(pair.operate(&["apply"], &target, &LONG).code(), "unsupported");
    assert_eq!(pair.operate(&["revert"], &target, &LONG).outcome(), "done");
    let refused = pair.operate(&["apply"], &target, &LONG);
    assert!(refused.json.to_string().contains("plugin.so was linked with -static-libgcc"), "{refused:?}");
    assert_eq!(target.ask("throw"), "7");
}

#[test]
fn a_cpp_plugin_throws_through_a_patch_that_was_dark() {
    let pair = program();
    let mut target = pair.start();
    assert_eq!(target.ask("pass"), "11");
    assert_eq!(pair.operate(&["apply", "--dark"], &target, &LONG).outcome(), "done");
    load_plugin(&pair, &mut target);
    assert_eq!(pair.operate(&["toggle", "on"], &target, &LONG).outcome(), "done");
    assert_eq!([target.ask("pass"), target.ask("throw")], ["13", "7"]);
}

#[test]
fn a_cpp_plugin_throws_through_a_base_patch() {
    let (base, top) = (program(), Pair::build("c/late_unwinder.c", "gcc -O2 -DSTEP=2"));
    let mut diff = top.suture();
    diff.args(["--json", "diff", "--old"]).arg(&base.old).arg("--new").arg(&top.new);
    let made = finish(diff.arg("--base").arg(&base.delta).arg("-o").arg(&top.delta));
    assert_eq!(made.exit, Some(0), "{made:?}");
    let mut target = base.start();
    assert_eq!(target.ask("pass"), "11");
    let apply_both = |target: &Target| {
        for pair in [&base, &top] {
            assert_eq!(pair.operate(&["apply"], target, &LONG).outcome(), "done");
        }
    };
    apply_both(&target);
    load_plugin(&base, &mut target);
    assert!(!target.is_protected());
    apply_both(&target);
    assert!(target.is_protected());
    assert_eq!([target.ask("pass"), target.ask("throw")], ["14", "7"]);
}
