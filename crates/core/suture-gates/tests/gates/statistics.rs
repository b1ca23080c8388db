//! A small run of the judge's benchmark.

use crate::traces::{self, Scenario};

const RUNS: u32 = 40;

/// The seconds until each failure, ascending.
fn failures(scenario: &Scenario) -> Vec<usize> {
    let mut seconds: Vec<_> = (0..RUNS).filter_map(|seed| traces::gates(&scenario.trace(seed))).collect();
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
