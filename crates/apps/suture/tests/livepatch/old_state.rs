//! Fixes that meet the state which old code has built: startup code, lazy values, objects and held locks.

use serde_json::Value;

use crate::statics::codes;
use crate::support::{LONG, Pair};

/// Of all that a fixture changes, exactly the `count` names with `stale_` have already run.
fn lists_the_stale(pair: &Pair, count: usize) {
    let report = pair.diff();
    let names = |list: &str, key: &str| -> Vec<&str> {
        report[list].as_array().into_iter().flatten().filter_map(|entry| entry[key].as_str()).collect()
    };
    let mut stale = [names("changed", "name"), names("data", "name")].concat();
    assert!(stale.iter().any(|name| name.contains("fresh_")), "{stale:?}");
    stale.retain(|name| name.contains("stale_"));
    let mut listed = names("already_run", "function");
    listed.sort_unstable();
    stale.sort_unstable();
    assert_eq!(listed, stale);
    assert_eq!(stale.len(), count, "{stale:?}");
}

#[test]
fn results_that_stay_in_use_are_found_with_gcc_and_clang() {
    for compiler in ["gcc -O2", "gcc -O0", "clang -O2"] {
        lists_the_stale(&Pair::build("c/old_state.c", compiler), 20);
    }
    lists_the_stale(&Pair::build("c/old_state.c", "gcc -O2 -shared -fPIC -DLIBRARY"), 3);
}

#[test]
fn results_that_stay_in_use_are_found_in_cpp_programs() {
    lists_the_stale(&Pair::build("cpp/old_state.cpp", "g++ -O2"), 7);
}

#[test]
fn results_that_stay_in_use_are_found_in_rust() {
    lists_the_stale(&Pair::build_rust("rust/old_state.rs", "-O -C codegen-units=1"), 5);
}

#[test]
fn a_process_that_has_run_the_fixed_code_is_not_protected() {
    let pair = Pair::build("c/old_state.c", "gcc -O2");
    pair.diff();
    assert_eq!(pair.inspect()["meta"]["schema"], 13);
    let mut target = pair.start();
    assert_eq!(target.ask("q1"), "9004");
    let applied = pair.operate(&["apply"], &target, &[]);
    assert_eq!((applied.outcome(), applied.exit), ("done", Some(6)), "{applied:?}");
    assert_eq!([target.ask("q1"), target.ask("default")], ["104", "9000"]);
    let old_code = || pair.ps(&target)["patches"][0]["old_code"].take();
    assert_eq!(old_code(), applied.json["results"][0]["old_code"]);
    let again = pair.suture().arg("apply").arg(&pair.delta).arg(format!("--pid={}", target.pid())).output();
    let text = String::from_utf8(again.unwrap().stdout).unwrap();
    assert!(
        text.contains("stale_default runs only at startup") && text.contains("restart it with the fixed"),
        "{text}"
    );
    assert_eq!(pair.operate(&["toggle", "off"], &target, &[]).exit, Some(0));
    assert_eq!(old_code(), Value::Null);
    assert_eq!(pair.operate(&["revert"], &target, &[]).exit, Some(0));
}

#[test]
fn a_lock_is_released_by_the_version_that_took_it() {
    let pair = Pair::build("c/lock_pair.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    for (verb, lock) in [("apply", "narrow"), ("revert", "wide")] {
        assert_eq!(target.ask(""), lock);
        assert_eq!(pair.operate(&[verb], &target, &["--deadline", "1s"]).exit, Some(4));
        assert_eq!(target.ask(""), lock);
        assert_eq!(pair.operate(&[verb], &target, &LONG).exit, Some(0));
    }
    for compiler in ["gcc -O2 -DIN_MAIN", "gcc -O2 -DIN_MAIN -DSPINNING"] {
        assert_eq!(codes(&Pair::build("c/lock_pair.c", compiler).try_diff(&[])), ["never-returns begin"]);
    }
}

#[test]
fn only_a_hook_after_the_switch_repairs_with_a_changed_function() {
    for (hook, exit, limit) in [("suture_pre_apply", 6, "9"), ("suture_post_apply", 0, "1")] {
        let pair = Pair::build("c/reloading_hook.c", &format!("gcc -O2 -DHOOK={hook}"));
        pair.diff();
        let mut target = pair.start();
        assert_eq!(target.ask(""), "9");
        assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(exit));
        assert_eq!(target.ask(""), limit);
    }
}
