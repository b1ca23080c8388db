//! The author's choices about live data, and changes that affect only tables.

use crate::support::{Pair, Target};

/// Runs `apply`, `toggle off`, `toggle on` and `revert`. `ask` receives whether new code is on.
pub(crate) fn scenario(pair: &Pair, target: &mut Target, mut ask: impl FnMut(&mut Target, bool)) {
    ask(target, false);
    for (verb, is_new) in
        [(&["apply"][..], true), (&["toggle", "off"], false), (&["toggle", "on"], true), (&["revert"], false)]
    {
        let ran = pair.operate(verb, target, &[]);
        assert_eq!(ran.outcome(), "done", "{verb:?}: {ran:?}");
        ask(target, is_new);
    }
}

fn choices() -> Pair {
    let pair = Pair::build("c/choices.c", "gcc -O2");
    let refused = pair.try_diff(&["--ignore-symbol", "built"]);
    let codes: Vec<_> =
        refused.json["refusals"].as_array().unwrap().iter().map(|r| r["code"].clone()).collect();
    assert_eq!((codes, refused.exit), (vec!["initialiser-changed".into()], Some(3)), "{refused:?}");
    pair
}

/// The name contains a build date, which is ignored and keeps its value.
#[test]
fn a_live_value_is_kept_if_the_author_says_so() {
    let pair = choices();
    let ran = pair.try_diff(&["--ignore-symbol", "built", "--data", "limit=keep"]);
    assert_eq!(ran.exit, Some(0), "{ran:?}");
    assert_eq!(ran.json["data"][0]["action"], "keep", "{ran:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("set 11"), "11");
    scenario(&pair, &mut target, |target, is_new| {
        assert_eq!(target.ask("1"), if is_new { "1101" } else { "12" });
        assert_eq!(target.ask("when"), "on monday");
    });
}

/// The live value comes back with the old code.
#[test]
fn a_live_value_is_overwritten_if_the_author_says_so() {
    let pair = choices();
    let ran = pair.try_diff(&["--ignore-symbol", "built", "--data", "limit=overwrite"]);
    assert_eq!(ran.exit, Some(0), "{ran:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("set 11"), "11");
    scenario(&pair, &mut target, |target, is_new| {
        assert_eq!(target.ask("1"), if is_new { "2001" } else { "12" });
        assert_eq!(target.ask("when"), "on monday");
    });
}

/// A function whose code is the same catches something else: its exception table alone says so.
#[test]
fn an_exception_table_may_change_alone() {
    for compiler in ["g++ -O2", "g++ -O0 -no-pie -fno-pie", "clang++ -O2", "clang++ -O1 -fuse-ld=lld"] {
        let pair = Pair::build("cpp/catching.cpp", compiler);
        let report = pair.diff();
        let names: Vec<_> = report["changed"].as_array().unwrap().iter().map(|f| f["name"].clone()).collect();
        assert_eq!(names, ["inner(int)"], "{compiler}: {report}");
        let mut target = pair.start();
        scenario(&pair, &mut target, |target, is_new| {
            let answers = (target.ask("1"), target.ask("2"));
            let expected = if is_new { ("-1", "102") } else { ("101", "-1") };
            assert_eq!(answers, (expected.0.to_owned(), expected.1.to_owned()), "{compiler}");
        });
    }
}

/// A larger type is refused, unless the fix has a hook that makes room and its author says that it
/// does.
#[test]
fn live_objects_are_converted_by_a_hook_if_the_author_says_so() {
    let pair = Pair::build("c/converted.c", "gcc -O2");
    let unhooked = Pair::build("c/converted.c", "gcc -O2 -DUNHOOKED");
    for (pair, choice) in
        [(&pair, &[][..]), (&pair, &["--type", "other=hooks"]), (&unhooked, &["--type", "peer=hooks"])]
    {
        let refused = pair.try_diff(choice);
        let refusals = refused.json["refusals"].as_array().unwrap();
        let told: Vec<_> = refusals.iter().map(|r| (&r["code"], &r["symbol"], &r["line"])).collect();
        let layout = (&"type-layout-changed".into(), &"peer".into(), &9.into());
        assert_eq!((told, refused.exit), (vec![layout], Some(3)), "{choice:?}: {refused:?}");
        let help = refusals[0]["help"].as_str().unwrap();
        assert!(help.contains("--type 'peer=hooks'") && help.contains("suture_pre_apply"), "{help}");
    }
    let ran = pair.try_diff(&["--type", "peer=hooks"]);
    assert_eq!(ran.exit, Some(0), "{ran:?}");
    assert!(ran.json["notes"].to_string().contains("type peer"), "{ran:?}");
    let mut target = pair.start();
    scenario(&pair, &mut target, |target, is_new| {
        for id in 0..3 {
            let answer = if is_new { 17_000 + id } else { 7000 + id };
            assert_eq!(target.ask(&format!("?{id}")), answer.to_string());
        }
        // Old code makes a small one while the patch is off; it is converted when that is switched
        // on again.
        let answers = if is_new { ["17005", "27005", "17002"] } else { ["7005", "7005", "7002"] };
        assert_eq!([target.ask("+5"), target.ask("?5"), target.ask("+2")], answers);
    });
}
