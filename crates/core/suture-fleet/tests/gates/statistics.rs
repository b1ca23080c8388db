//! A small run of the judge's benchmark.

use crate::traces::{self, Scenario};

const RUNS: u32 = 40;

/// The seconds until each failure, ascending.
fn failures(scenario: &Scenario) -> Vec<usize> {
    let mut seconds: Vec<_> =
        (0..RUNS).filter_map(|seed| traces::gates(&scenario.trace(seed)).failure).collect();
    seconds.sort_unstable();
    seconds
}

#[test]
fn good_patches_rarely_fail() {
    let failed = traces::GOOD.map(|scenario| (scenario.name, failures(&scenario).len()));
    assert!(failed.iter().all(|row| row.1 <= 2), "{failed:?}");
    assert!(
        failed.iter().map(|row| row.1).sum::<usize>() * 100 <= failed.len() * RUNS as usize,
        "{failed:?}"
    );
}

#[test]
fn bad_patches_are_found_soon() {
    let expected =
        [(40, 60), (40, 10), (17, 450), (31, 300), (36, 450), (40, 30), (40, 60), (36, 150), (40, 350)];
    for (scenario, (least, median)) in traces::BAD.iter().zip(expected) {
        let seconds = failures(scenario);
        assert!(
            seconds.len() >= least && seconds[seconds.len() / 2] <= median,
            "{}: {seconds:?}",
            scenario.name
        );
    }
}

#[test]
fn ordinary_days_rarely_take_a_patch_back() {
    let fails = |scenario: Scenario| {
        (0..4).filter(move |seed| traces::gates(&scenario.trace(*seed)).failure.is_some())
    };
    let failed = traces::ORDINARY.map(|scenario| (scenario.name, fails(scenario).count()));
    assert!(failed.iter().map(|row| row.1).sum::<usize>() <= 1, "{failed:?}");
}

#[test]
fn harm_that_the_judge_misses_stops_the_rollout() {
    for (scenario, latest) in traces::HIDDEN.iter().zip([20, 320, 15, 15, 20, 20]) {
        let outcome = traces::gates(&scenario.trace(0));
        let stop = outcome.failure.into_iter().chain(outcome.hold).min();
        assert!(
            outcome.judge.is_none() && stop.is_some_and(|at| at <= latest),
            "{}: {outcome:?}",
            scenario.name
        );
    }
}

#[test]
fn an_operator_has_time_to_say_that_the_clients_have_left() {
    let traces::Outcome { hold, failure, .. } = traces::gates(&traces::DEPARTURE.trace(0));
    assert!(hold.zip(failure).is_some_and(|(hold, failure)| hold + 100 <= failure), "{hold:?} {failure:?}");
}

#[test]
fn a_short_soak_passes_good_patches_and_keeps_a_failing_canary_alone() {
    let [good, failing, ..] = traces::PROBED;
    let runs = |scenario: Scenario| (0..RUNS).map(move |seed| traces::soaked(&scenario.trace(seed), 6));
    assert!(runs(good).all(|run| run.passed.is_some() && !run.is_stopped));
    assert!(runs(good).filter(|run| run.passed == Some(6)).count() * 2 > RUNS as usize);
    assert!(runs(failing).all(|run| run.passed.is_none() && run.is_stopped));
}
