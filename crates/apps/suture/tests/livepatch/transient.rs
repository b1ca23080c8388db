//! A Rust type may change if its values never outlive a call.

use serde_json::Value;

use crate::support::{LONG, Pair};

fn held_by(holder: &str, options: &str) -> Pair {
    let options =
        format!("--check-cfg cfg(holder,values(any())) -A unused --cfg holder=\"{holder}\" {options}");
    Pair::build_rust("rust/transient.rs", &options)
}

#[test]
fn the_patcher_waits_for_each_function_that_may_own_a_value() {
    waits_for_owners("-C opt-level=0");
    waits_for_owners("-C opt-level=3");
}

#[test]
fn deep_the_patcher_waits_for_owners_after_link_time_optimisation() {
    waits_for_owners("-C opt-level=2 -C lto=thin -Zunstable-options -C symbol-mangling-version=legacy");
}

fn waits_for_owners(options: &str) {
    let pair = held_by("none", options);
    let report = pair.diff();
    assert!(report["notes"].to_string().contains("no value of it outlives a call"), "{report}");
    let is_owner = |function: &&Value| function["why"] == "it holds a value whose layout changes";
    let changed = report["changed"].as_array().unwrap();
    let owners: Vec<_> = changed.iter().filter(is_owner).map(|function| &function["name"]).collect();
    assert!(owners.contains(&&"fixture::slowly".into()) && owners.len() <= 3, "{options}: {owners:?}");
    let mut target = pair.start();
    for (verb, expected) in [("apply", "TooLong(5)"), ("revert", "NoNumber(5)")] {
        assert_eq!(target.ask("hold"), "held");
        let ran = pair.operate(&[verb], &target, &["--deadline", "50ms"]);
        assert!(ran.outcome() == "refused" && ran.json.to_string().contains("slowly"), "{ran:?}");
        assert_eq!(target.ask("release"), "NoNumber(1)");
        assert_eq!(pair.operate(&[verb], &target, &LONG).outcome(), "done");
        assert_eq!([target.ask("abcde"), target.ask("ab")], [expected, "NoNumber(2)"], "{options}");
    }
}

#[test]
fn a_type_that_something_can_hold_is_refused_once_with_its_holder() {
    for (holder, name, words) in [
        ("static", "Fault", "can hold one"),
        ("local", "Fault", "can hold one"),
        ("heap", "Fault", "can hold one"),
        ("erased", "Fault", "can hold one"),
        ("bytes", "Fault", "memory behind a raw pointer can hold one"),
        ("dyn", "Fault", "a `dyn` value can hold one"),
        ("future", "Fault", "a future can hold one"),
        ("new", "Fault", "in the new build, "),
        ("number", "Phase", "stored as numbers"),
        ("foreign", "Fault", "callers of `fault_length` outside this build"),
        ("loop", "Fault", "watch` holds one, and never returns"),
    ] {
        let ran = held_by(holder, "-C opt-level=3").try_diff(&[]);
        assert_eq!(ran.exit, Some(3), "{holder}: {ran:?}");
        let refusals = ran.json["refusals"].as_array().unwrap();
        let layouts: Vec<_> = refusals.iter().filter(|own| own["code"] == "type-layout-changed").collect();
        assert!(
            layouts.len() == 1 && layouts[0]["symbol"] == format!("fixture::{name}"),
            "{holder}: {refusals:?}"
        );
        assert!(layouts[0]["file"].as_str().unwrap().ends_with("transient.rs") && layouts[0]["line"] != 0);
        assert!(layouts[0]["message"].as_str().unwrap().contains(words), "{holder}: {}", layouts[0]);
    }
}

#[test]
fn the_types_of_a_new_derive_change_no_others() {
    let pair = Pair::build_rust("rust/derives.rs", "-A unused -C opt-level=2");
    pair.diff();
    let mut target = pair.start();
    assert_eq!(target.ask("1"), "16");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).outcome(), "done");
    assert_eq!(target.ask("1"), "15");
}

#[test]
fn the_loop_of_a_replaced_owner_keeps_no_old_results() {
    let report = Pair::build_rust("rust/transient_parser.rs", "-O -C codegen-units=1").diff();
    assert!(report["notes"].to_string().contains("no value of it outlives a call"), "{report}");
    assert_eq!(report["already_run"], Value::Null);
}
