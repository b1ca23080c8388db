//! Fixes that meet the state which old code has built: startup code, lazy values, objects and held locks.

use serde_json::Value;

use crate::statics::codes;
use crate::support::{LONG, Pair};

/// Of all that a fixture changes, exactly the `count` names with `stale_` have already run.
fn lists_the_stale(pair: &Pair, count: usize) {
    lists_the_stale_but(pair, count, &[]);
}

/// The same, and expects to fail for the known misses.
fn lists_the_stale_but(pair: &Pair, count: usize, misses: &[&str]) {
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
    assert_eq!(stale.len(), count, "{stale:?}");
    stale.retain(|name| !misses.contains(name));
    assert_eq!(listed, stale);
}

#[test]
fn results_that_stay_in_use_are_found_with_gcc_and_clang() {
    for compiler in ["gcc -O2", "gcc -O0", "clang -O2"] {
        lists_the_stale(&Pair::build("c/old_state.c", compiler), 25);
    }
    lists_the_stale(&Pair::build("c/old_state.c", "gcc -O2 -shared -fPIC -DLIBRARY"), 3);
}

#[test]
fn a_result_that_is_still_computed_but_no_longer_stored_stays_in_use() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2"] {
        let report = Pair::build("c/dropped_result.c", compiler).diff();
        assert_eq!(report["already_run"][0]["function"], "open_session", "{compiler}");
    }
}

#[test]
fn the_author_can_keep_old_results_and_the_report_says_so() {
    let made = Pair::build("c/dropped_result.c", "gcc -O2").try_diff(&["--data=open_session=keep"]);
    assert!(made.exit == Some(0) && made.json["already_run"].is_null(), "{made:?}");
    assert!(made.json["notes"].to_string().contains("keeps the old results of open_session"), "{made:?}");
}

#[test]
fn a_call_through_a_local_pointer_shows_whether_its_result_is_kept() {
    lists_the_stale(&Pair::build("c/local_pointer.c", "gcc -O2"), 2);
}

#[test]
fn a_serving_loop_keeps_results_in_its_variables() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2"] {
        lists_the_stale(&Pair::build("c/rounds.c", compiler), 4);
        lists_the_stale(&Pair::build("c/totals.c", compiler), 4);
    }
    for compiler in ["g++ -O0", "g++ -O2"] {
        lists_the_stale(&Pair::build("cpp/rounds.cpp", compiler), 5);
    }
    lists_the_stale(&Pair::build_rust("rust/replies.rs", "-O -C codegen-units=1"), 1);
}

#[test]
fn a_copy_that_the_fix_drops_stays_in_live_objects() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2"] {
        lists_the_stale(&Pair::build("c/dropped_copy.c", compiler), 32);
    }
    lists_the_stale(&Pair::build("cpp/dropped_copy.cpp", "g++ -O2"), 5);
    lists_the_stale(&Pair::build_rust("rust/dropped_copy.rs", "-O -C codegen-units=1"), 5);
}

#[test]
fn a_value_that_the_fix_computes_differently_stays_in_live_objects() {
    for compiler in ["gcc -O0", "clang -O2"] {
        lists_the_stale(&Pair::build("c/recomputed.c", compiler), 102);
    }
    // Where GCC 16 expands `memcpy` in only one of the builds, the fix is refused.
    let optimised = Pair::build("c/recomputed.c", "gcc -O2 -mmemcpy-strategy=libcall:-1:noalign");
    lists_the_stale_but(&optimised, 102, &["stale_skipped"]);
}

#[test]
fn the_old_contents_of_containers_stay_in_live_objects() {
    for compiler in ["g++ -O0", "g++ -O2", "clang++ -std=c++17 -O2"] {
        lists_the_stale(&Pair::build("cpp/containers.cpp", compiler), 7);
    }
    lists_the_stale(&Pair::build_rust("rust/containers.rs", "-O -C codegen-units=1"), 4);
}

#[test]
fn a_struct_that_a_future_makes_from_other_arguments_stays_in_live_objects() {
    lists_the_stale(&Pair::build_rust("rust/async_struct.rs", "-O -C codegen-units=1"), 2);
}

#[test]
fn the_statics_of_a_logging_macro_are_no_old_state() {
    lists_the_stale(&Pair::build_rust("rust/log_statics.rs", "-O -C codegen-units=1"), 1);
}

#[test]
fn the_arguments_of_functions_without_a_signature_are_compared() {
    lists_the_stale(&Pair::build_rust("rust/library_calls.rs", "-O -C codegen-units=1"), 3);
}

#[test]
fn a_changed_store_counts_however_the_function_finds_its_object() {
    for compiler in ["g++ -O0", "g++ -O2", "clang++ -O2"] {
        lists_the_stale(&Pair::build("cpp/owners.cpp", compiler), 72);
    }
    lists_the_stale(&Pair::build_rust("rust/owners.rs", "-O -C codegen-units=1"), 28);
}

#[test]
fn a_changed_count_stays_in_thread_local_variables() {
    for model in ["global-dynamic", "local-dynamic", "initial-exec"] {
        lists_the_stale(
            &Pair::build("c/tls_counts.c", &format!("gcc -O2 -shared -fPIC -ftls-model={model}")),
            3,
        );
    }
}

#[test]
fn results_that_stay_in_use_are_found_in_cpp_programs() {
    lists_the_stale(&Pair::build("cpp/old_state.cpp", "g++ -O2"), 8);
}

#[test]
fn results_that_stay_in_use_are_found_in_rust() {
    lists_the_stale(&Pair::build_rust("rust/old_state.rs", "-O -C codegen-units=1"), 6);
}

#[test]
fn a_process_that_has_run_the_fixed_code_is_not_protected() {
    let pair = Pair::build("c/old_state.c", "gcc -O2");
    pair.diff();
    assert_eq!(pair.inspect()["meta"]["schema"], 16);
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
fn new_code_that_would_misread_live_objects_is_refused() {
    let pair = |kind| Pair::build("c/misread.c", &format!("gcc -O2 -D{kind}"));
    for (kind, refusal) in [
        ("DIVISOR", "init-changed open_session"),
        ("BOUND", "init-changed open_session"),
        ("HELPER", "init-changed open_session"),
        ("UNIT", "type-layout-changed set_timeout"),
        ("INLINED", "type-layout-changed insert"),
        ("COUNTED", "type-layout-changed place"),
        ("PASSED_ON", "initialiser-changed roles"),
        ("RELOADED", "init-changed limits"),
        ("ROLES", "type-layout-changed log_in"),
        ("HASH", "type-layout-changed place"),
        ("SIGNED", "type-layout-changed place"),
        ("MOVED", "initialiser-changed roles"),
    ] {
        assert_eq!(codes(&pair(kind).try_diff(&[])), [refusal], "{kind}");
    }
    for (kind, exit, answer) in
        [("FLAG", 6, "50"), ("CLAMP", 0, "42"), ("STATUS", 0, "200"), ("MODULAR", 0, "0")]
    {
        let pair = pair(kind);
        pair.diff();
        let mut target = pair.start();
        assert_eq!(target.ask(""), answer);
        assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(exit), "{kind}");
        assert_eq!(target.ask(""), answer, "{kind}");
    }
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

#[test]
fn a_suspended_coroutine_leaves_the_process_unprotected() {
    for (kind, exit, answer) in [
        ("INLINE", 6, "old"),
        ("REGISTER", 6, "old"),
        ("INDIRECT", 6, "old"),
        ("NAMED", 6, "old"),
        ("CONTEXTS", 6, "old"),
        ("JUMPS", 6, "old"),
        ("ON_HEAP", 6, "old"),
        ("ESCAPE", 0, "new"),
        ("ALIGNING", 0, "new"),
    ] {
        let pair = Pair::build("c/coroutines.c", &format!("gcc -O2 -fcf-protection=none -D{kind}"));
        pair.diff();
        let mut target = pair.start();
        assert_eq!(target.ask(""), "old");
        let applied = pair.operate(&["apply"], &target, &LONG);
        assert_eq!(applied.exit, Some(exit), "{kind}: {applied:?}");
        assert_eq!(applied.json.to_string().contains("suspended in a coroutine"), exit == 6, "{applied:?}");
        assert_eq!(target.ask(""), answer, "{kind}");
    }
}

#[test]
fn an_inlined_lock_in_an_object_is_released_by_the_version_that_took_it() {
    let pair = Pair::build("c/member_lock.c", "gcc -O2");
    pair.diff();
    let mut target = pair.start();
    for (verb, held) in [("apply", "1 0"), ("revert", "0 1")] {
        assert_eq!(target.ask(""), held);
        assert_eq!(pair.operate(&[verb], &target, &["--deadline", "1s"]).code(), "busy");
        assert_eq!(target.ask(""), "0 0");
        assert_eq!(pair.operate(&[verb], &target, &LONG).exit, Some(0));
    }
    let in_main = |options| Pair::build("c/member_lock.c", &format!("gcc -DIN_MAIN {options}"));
    for options in ["-O2", "-O2 -DCOMPARING", "-O2 -DUNTYPED"] {
        assert_eq!(codes(&in_main(options).try_diff(&[])), ["never-returns begin"], "{options}");
    }
    in_main("-O2 -DCOUNTER").diff();
}

#[test]
fn the_code_before_the_last_await_of_main_is_startup_code() {
    for (more, exit, answer) in
        [("", 6, "9001 102"), ("--cfg inlined", 6, "9001 102"), ("--cfg repeated", 0, "101 102")]
    {
        let options = format!("-O -C codegen-units=1 --check-cfg cfg(repeated,inlined) {more}");
        let pair = Pair::build_rust("rust/async_main.rs", &options);
        if exit == 6 {
            lists_the_stale(&pair, 2);
        } else {
            pair.diff();
        }
        let mut target = pair.start();
        assert_eq!(target.ask(""), "9001 9002");
        assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(exit));
        // The request that was waiting for its line began before the patch.
        target.ask("");
        assert_eq!(target.ask(""), answer);
    }
}

/// Applies a fix that lowers a limit. The process must count as protected exactly if it answers with the new one.
fn reports_its_limit(pair: &Pair, is_kept: bool, kind: &str) {
    pair.diff();
    let mut target = pair.start();
    target.ask("open");
    assert_eq!(target.ask(""), "9000", "{kind}");
    let (exit, limit) = if is_kept { (6, "9000") } else { (0, "100") };
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(exit), "{kind}");
    assert_eq!(target.ask(""), limit, "{kind}");
}

#[test]
fn an_old_default_is_found_wherever_it_is_kept() {
    let kept =
        ["CALLERS", "CALLEES", "FACTORY", "GREETED", "LIBRARY", "KERNEL", "POLLED", "VARIABLE", "CACHED"];
    for kind in kept.into_iter().chain(["FREED", "ON_STACK"]) {
        reports_its_limit(
            &Pair::build("c/old_default.c", &format!("gcc -O2 -D{kind}")),
            kept.contains(&kind),
            kind,
        );
    }
}

#[test]
fn an_old_default_is_found_in_a_spawned_task() {
    for (more, is_kept) in [("", true), ("--cfg repeated", false)] {
        let options = format!("-O -C codegen-units=1 --check-cfg cfg(repeated) {more}");
        reports_its_limit(&Pair::build_rust("rust/task.rs", &options), is_kept, more);
    }
}

#[test]
fn new_code_never_gives_back_what_old_code_has_not_taken() {
    let pair = |options| Pair::build("c/balance.c", &format!("gcc -O2 -D{options}"));
    for kind in ["REFERENCE", "REFERENCE -O0", "ATOMIC", "CONNECTIONS", "TICKET", "FUTEX"] {
        assert_eq!(codes(&pair(kind).try_diff(&[])), ["never-returns begin"], "{kind}");
    }
    assert_eq!(pair("WITHIN").diff()["already_run"], Value::Null);
    let rust = Pair::build_rust("rust/balance.rs", "-O -C codegen-units=1").try_diff(&[]);
    assert!(rust.json["refusals"].to_string().contains("a count that is held"), "{rust:?}");
}

#[test]
fn hooks_must_convert_the_affected_state_in_both_directions() {
    let pair = |source, kind, [apply, revert]: [&str; 2]| {
        Pair::build(source, &format!("gcc -O2 -D{kind} -DAPPLY={apply} -DREVERT={revert}"))
    };
    let unit = ["session->limit*=1000", "session->limit/=1000"];
    for (source, kind, [apply, revert]) in [
        ("c/balance.c", "REFERENCE", ["get(peer)", "put(peer)"]),
        ("c/misread.c", "UNIT", unit),
        ("c/misread.c", "ROLES", ["session->role^=3"; 2]),
        ("c/misread.c", "HASH", ["table[39]=table[5]", "table[5]=table[39]"]),
    ] {
        for hooks in [["unrelated++"; 2], [apply, "unrelated++"]] {
            assert_eq!(pair(source, kind, hooks).try_diff(&[]).exit, Some(3), "{kind} {hooks:?}");
        }
        pair(source, kind, [apply, revert]).diff();
    }
    pair("c/balance.c", "CONNECTIONS", ["connections=1", ""]).diff();
    let pair = pair("c/misread.c", "UNIT", unit);
    pair.diff();
    let mut target = pair.start();
    for verb in ["apply", "revert"] {
        assert_eq!(target.ask(""), "1");
        assert_eq!(pair.operate(&[verb], &target, &LONG).exit, Some(0));
    }
    assert_eq!(target.ask(""), "1");
}

#[test]
fn names_stand_in_for_the_code_of_other_libraries() {
    lists_the_stale(&Pair::build("c/foreign_calls.c", "gcc -O2"), 2);
}
