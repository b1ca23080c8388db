//! Old state is found, not found or unknown. For a loop, the process gives the answer.

use crate::support::{Pair, Target};

fn log_in(target: &mut Target) -> String {
    target.send("open");
    target.ask("7")
}

#[test]
fn a_loop_is_old_state_until_its_last_frame_from_before_the_switch_ends() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2 -no-pie"] {
        let pair = Pair::build("c/sessions.c", &format!("{compiler} -pthread"));
        let report = pair.diff();
        assert_eq!(report["in_loops"][0]["why"], "makes values that a loop of session carries", "{compiler}");
        assert_eq!(report["old_state"], "unknown");
        let mut target = pair.start();
        assert_eq!(log_in(&mut target), "9");
        let applied = pair.operate(&["apply"], &target, &[]);
        let result = &applied.json["results"][0];
        assert!(applied.exit == Some(6) && result["old_state"] == "found", "{applied:?}");
        assert_eq!(result["old_code"][0]["in_loop"], true);
        assert_eq!((target.ask("q"), target.is_protected()), ("9".to_owned(), false));
        assert_eq!((target.ask("x"), target.is_protected()), ("closed".to_owned(), true));
        // The next thread gets the same stack.
        assert_eq!((log_in(&mut target), target.is_protected()), ("1".to_owned(), true));
    }
}

#[test]
fn a_loop_that_begins_after_the_switch_is_no_old_state() {
    let pair = Pair::build("c/sessions.c", "gcc -O2 -pthread");
    pair.diff();
    let mut target = pair.start();
    assert_eq!((log_in(&mut target), target.ask("x")), ("9".to_owned(), "closed".to_owned()));
    let applied = pair.operate(&["apply"], &target, &[]);
    assert!(
        applied.exit == Some(0) && applied.json["results"][0]["old_state"] == "none-found",
        "{applied:?}"
    );
    assert_eq!((log_in(&mut target), target.is_protected()), ("1".to_owned(), true));

    assert_eq!(pair.operate(&["toggle", "off"], &target, &[]).exit, Some(0));
    assert_eq!(target.ask("7"), "9");
    assert_eq!(pair.operate(&["toggle", "on"], &target, &[]).exit, Some(6));
    assert_eq!(pair.operate(&["revert"], &target, &[]).exit, Some(0));
}

#[test]
#[should_panic(expected = "a known miss")]
fn a_flag_that_outlives_its_loop_is_missed() {
    let pair = Pair::build("c/flag_after_loop.c", "gcc -O0");
    pair.diff();
    let mut target = pair.start();
    assert_eq!(target.ask("l"), "1");
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
    assert_eq!(target.ask("x"), "1");
    assert!(!target.is_protected(), "a known miss");
}

#[test]
fn a_result_that_goes_to_unknown_callers_applies_with_a_doubt() {
    for (option, expected) in [("", "none-found"), (" -DPOINTER", "unknown")] {
        let pair = Pair::build("c/unknown_callers.c", &format!("gcc -O2{option}"));
        assert_eq!(pair.diff()["old_state"], expected);
        let mut target = pair.start();
        assert_eq!(target.ask("z"), "yes");
        let applied = pair.operate(&["apply"], &target, &[]);
        let result = &applied.json["results"][0];
        assert!(applied.exit == Some(0) && result["old_state"] == expected, "{applied:?}");
        let doubt = (expected == "unknown")
            .then_some("is_allowed makes values that return to unknown callers in is_allowed");
        assert_eq!((result["doubt"].as_str(), target.ask("z")), (doubt, "no".to_owned()));
    }
}

#[test]
fn a_store_beyond_the_compared_callees_is_a_doubt() {
    for (option, expected) in [("", "none-found"), (" -DSTORE", "unknown")] {
        let report = Pair::build("c/deep_store.c", &format!("gcc -O2{option}")).diff();
        assert_eq!(report["old_state"], expected, "{report}");
        let doubt = "log_out changes a call that leads to fourth, whose stores were not compared";
        assert_eq!(report["notes"].to_string().contains(doubt), expected == "unknown");
    }
}

/// Applies the patch to a process that has used its rights, and to one that hasn't.
pub(crate) fn only_a_filled_holder_counts(pair: &Pair, start: impl Fn() -> Target, what: &str) {
    for (first, expected, exit, rights) in [("l", "found", 6, "9"), ("-", "none-found", 0, "5")] {
        let mut target = start();
        target.ask(first);
        let applied = pair.operate(&["apply"], &target, &[]);
        let result = &applied.json["results"][0];
        assert!(applied.exit == Some(exit) && result["old_state"] == expected, "{what}: {applied:?}");
        assert!(result["old_code"][0]["in_loop"].is_null(), "{what}: {applied:?}");
        // What the new code puts there is no old state.
        assert_eq!((target.ask("l"), target.is_protected()), (rights.to_owned(), exit == 0), "{what}");
    }
}

#[test]
fn a_cache_or_lazy_value_is_old_state_only_if_it_was_filled() {
    for holder in ["CACHE", "GUARD", "OWN_GUARD", "ONCE"] {
        for compiler in ["gcc -O0", "gcc -O2", "clang -O2 -no-pie"] {
            let command = format!("{compiler} -D{holder}");
            let pair = Pair::build("c/on_demand.c", &command);
            assert_eq!(pair.diff()["old_state"], "found", "{command}");
            only_a_filled_holder_counts(&pair, || pair.start(), &command);
        }
    }
}

#[test]
fn an_empty_holder_counts_while_an_old_result_is_on_its_way_there() {
    for holder in ["CACHE", "GUARD"] {
        let pair = Pair::build("c/on_demand.c", &format!("gcc -O2 -DSLOW -D{holder}"));
        pair.diff();
        let mut target = pair.start();
        assert_eq!(target.ask("l"), "computed");
        assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6), "{holder}");
        assert_eq!((target.ask(""), target.is_protected()), ("9".to_owned(), false), "{holder}");
    }
}

#[test]
fn an_empty_cache_hides_no_other_holder() {
    let pair = Pair::build("c/on_demand.c", "gcc -O2 -DAT_START");
    pair.diff();
    let mut target = pair.start();
    assert_eq!(target.ask("-"), "9");
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
}

#[test]
fn a_guard_that_the_program_resets_shows_nothing() {
    let pair = Pair::build("c/on_demand.c", "gcc -O2 -DONCE -DRESET");
    pair.diff();
    let mut target = pair.start();
    assert_eq!(["l", "r"].map(|line| target.ask(line)), ["9", "9"]);
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
}

#[test]
fn a_difference_that_may_be_the_compilers_or_a_loggers_is_a_doubt() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2"] {
        let report = Pair::build("c/long.c", compiler).diff();
        let found = report["already_run"].as_array().unwrap().iter().map(|code| &code["function"]);
        assert_eq!(Vec::from_iter(found), ["stale_reset", "stale_default", "stale_short"], "{compiler}");
        let notes = report["notes"].as_array().unwrap().iter().map(|note| note.as_str().unwrap());
        assert_eq!(
            Vec::from_iter(notes.filter_map(|note| note.strip_prefix("old state is unknown: "))),
            [
                "doubtful_mask is too long to compare exactly, and makes values that are kept in session",
                "doubtful_log changes a call that leads to note, whose stores were not compared"
            ],
            "{compiler}"
        );
    }
}

#[test]
fn a_long_function_still_cannot_outgrow_live_allocations() {
    let refused = Pair::build("c/long.c", "gcc -O2 -DGROWN").try_diff(&[]);
    assert_eq!(crate::statics::codes(&refused), ["data-resized make"]);
}

#[test]
fn startup_code_with_other_padding_is_no_old_state() {
    let pair = Pair::build("c/padding.c", "gcc -O2");
    let report = pair.diff();
    let changed = report["changed"].as_array().unwrap().iter().map(|own| [&own["name"], &own["why"]]);
    assert_eq!(Vec::from_iter(changed), [["check", "code"], ["start", "only its padding"], ["skip", "code"]]);
    let mut target = pair.start();
    assert_eq!(target.ask("100").trim(), "100 2 64");
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(0));
    assert_eq!(target.ask("100"), "-1 1 64");
}
