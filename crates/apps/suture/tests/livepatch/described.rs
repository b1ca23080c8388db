//! Symbols that share a name are matched by their description: variables of one macro, and types
//! parameterized by functions.

use crate::choices::scenario;
use crate::statics::codes;
use crate::support::{Pair, Target};

const RUSTC: [&str; 3] = [
    "-C opt-level=0",
    "-C opt-level=2",
    "-C opt-level=2 -Zunstable-options -C symbol-mangling-version=legacy",
];

fn places(more: &str, options: &str) -> Pair {
    Pair::build_rust("rust/places.rs", &format!("--check-cfg cfg(more,level) --cfg {more} {options}"))
}

/// After a call site is inserted before others, each keeps its count.
#[test]
fn a_new_call_site_leaves_the_others_intact() {
    for options in RUSTC {
        let pair = places("more", options);
        let report = pair.diff();
        let changes: Vec<_> = report["data"].as_array().unwrap().iter().map(|data| &data["change"]).collect();
        assert_eq!(changes, ["new"; 2], "{options}: those that have only moved stay as they are: {report}");
        let (mut asked, mut of_new) = (0, 0);
        scenario(&pair, &mut pair.start(), |target, is_new| {
            asked += 1;
            of_new += u64::from(is_new);
            let brought = if of_new > 0 { format!("new/1 {of_new}, ") } else { String::new() };
            assert_eq!(target.ask("2"), format!("{brought}many/1 {asked}, begin/1 {asked}"), "{options}");
        });
    }
}

/// A call site with different metadata has to register again.
#[test]
fn a_changed_call_site_is_reinitialized() {
    for options in RUSTC {
        let pair = places("level", options);
        pair.diff();
        let (mut asked, mut counted) = (0, [0, 0]);
        scenario(&pair, &mut pair.start(), |target, is_new| {
            asked += 1;
            counted[usize::from(is_new)] += 1;
            let [old, new] = counted;
            let brought = if new > 0 { format!("many/2 {new}, ") } else { String::new() };
            assert_eq!(target.ask("2"), format!("{brought}many/1 {old}, begin/1 {asked}"), "{options}");
        });
    }
}

/// The process still points to a variable that the patch added. Applying again creates a fresh one
/// at another address.
#[test]
fn a_registered_variable_outlives_its_patch() {
    let pair = places("more", "-C opt-level=2");
    pair.diff();
    let mut target = pair.start();
    let expect = |target: &mut Target, expected: &str| assert_eq!(target.ask("1"), expected);
    expect(&mut target, "begin/1 1");
    for (verb, expected) in [
        ("apply", "new/1 1, begin/1 2"),
        ("revert", "new/1 1, begin/1 3"),
        ("apply", "new/1 1, new/1 1, begin/1 4"),
        ("revert", "new/1 1, new/1 1, begin/1 5"),
    ] {
        assert_eq!(pair.operate(&[verb], &target, &[]).outcome(), "done");
        expect(&mut target, expected);
    }
}

/// Two types have the name `Maker<fn() -> Out>`, and one build has only one of them.
#[test]
fn a_function_is_no_pointer_to_a_function() {
    let build = |more: &str| {
        let options = format!("--check-cfg cfg(more,fewer,grown) -C opt-level=2 {more}");
        Pair::build_rust("rust/makers.rs", &options)
    };
    for more in ["--cfg fewer", "--cfg more"] {
        let pair = build(more);
        pair.diff();
        scenario(&pair, &mut pair.start(), |target, is_new| {
            assert_eq!(target.ask("2"), if is_new { "18" } else { "17" }, "{more}");
        });
        let grown = build(&format!("{more} --cfg grown")).try_diff(&[]);
        assert_eq!(
            codes(&grown),
            ["type-layout-changed fixture::Maker<fn() -> fixture::Out>"],
            "{more}: {grown:?}"
        );
    }
}

/// Objects that the new code no longer makes go on with the methods that were made for them, if the author agrees.
#[test]
fn one_instance_does_not_replace_another() {
    for options in ["", " -Zunstable-options -C symbol-mangling-version=legacy"] {
        let pair = Pair::build_rust("rust/gone.rs", &format!("-C opt-level=2{options}"));
        let refused = pair.try_diff(&[]);
        assert_eq!(refused.exit, Some(3), "{refused:?}");
        let removed = refused.json["removed"].as_array().unwrap().iter();
        let ignored = removed.flat_map(|function| ["--ignore-symbol", function["name"].as_str().unwrap()]);
        assert_eq!(pair.try_diff(&ignored.collect::<Vec<_>>()).exit, Some(0));
        let mut parts: Vec<String> = Vec::new();
        scenario(&pair, &mut pair.start(), |target, is_new| {
            parts.push(format!("{} {}", if is_new { "Steel" } else { "Brass" }, parts.len()));
            assert_eq!(target.ask(""), parts.join(", "));
        });
    }
}

/// Compilers fold identical functions and keep any one of their names.
#[test]
fn either_of_two_folded_functions_may_be_called() {
    let build = |more: &str| {
        Pair::build_rust("rust/folded.rs", &format!("--check-cfg cfg(more) -C opt-level=0 {more}"))
    };
    assert_eq!(codes(&build("").try_diff(&[])), ["no-difference "]);
    let pair = build("--cfg more");
    pair.diff();
    scenario(&pair, &mut pair.start(), |target, is_new| {
        assert_eq!(target.ask("1"), if is_new { "360" } else { "380" });
    });
}
