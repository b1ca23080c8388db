//! `diff` and `doctor` name the functions that a thread never leaves.

use crate::support::{Pair, finish};

fn fixed_in(place: &str) -> Pair {
    let options = format!("--check-cfg cfg(place,values(any())) -C opt-level=3 --cfg place=\"{place}\"");
    Pair::build_rust("rust/lasting.rs", &options)
}

#[test]
fn a_loop_that_only_a_panic_ends_and_the_last_block_on_of_a_thread_are_refused() {
    for (place, function) in [
        ("loop", "fixture::work"),
        ("library", "Iterator>::for_each"),
        ("thread", "fixture::block_on"),
        ("main", "fixture::block_on"),
    ] {
        let pair = fixed_in(place);
        let ran = pair.try_diff(&[]);
        let [refusal] = ran.json["refusals"].as_array().map_or(&[][..], Vec::as_slice) else {
            panic!("{place}: {ran:?}")
        };
        assert_eq!(refusal["code"], "never-returns", "{place}");
        assert!(refusal["symbol"].as_str().unwrap().contains(function), "{place}: {refusal}");
        assert_eq!(refusal["help"].as_str().unwrap().contains("spawn"), function == "fixture::block_on");
        let doctor = finish(pair.suture().args(["doctor", "--json"]).arg(&pair.old));
        let closed = doctor.json["closed"].to_string();
        assert!(closed.contains(function) && !closed.contains("__rust_drop_panic"), "{place}: {doctor:?}");
    }
}

#[test]
fn a_block_on_that_returns_and_a_function_that_only_fails_are_patched() {
    for place in ["job", "start", "failure"] {
        assert_eq!(fixed_in(place).diff()["changed"].as_array().unwrap().len(), 1, "{place}");
    }
}
