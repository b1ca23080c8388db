//! What samples of heights, rounds and roots prove.

use std::time::Duration;

use suture_drill::Chain;

/// One sample each second.
fn sampled(samples: &[&str]) -> Chain {
    let mut chain = Chain::default();
    for (second, sample) in (0..).zip(samples) {
        chain.add(sample, Duration::from_secs(second), Duration::from_secs(second)).unwrap();
    }
    chain
}

#[test]
fn a_height_is_missed_in_a_later_round_or_if_no_sample_has_it() {
    let missed = |samples| sampled(samples).no_height_missed();
    assert_eq!(missed(&["a 5 3 x", "a 6 0 y\r\n\na 7 0 z"]).unwrap(), "heights 6 to 7, each in round 0");
    assert_eq!(
        missed(&["a 5 0 x", "a 6 0 y\nb 6 2 y"]).unwrap_err(),
        "1 of 1 heights missed round 0; 6 took round 2"
    );
    assert_eq!(missed(&["a 5 0 x", "a 6 0 y\na 8 0 z"]).unwrap_err(), "the probe never showed height 7");
    assert!(missed(&["a 5 0 x", "a 5 0 x"]).is_err());
    assert!(missed(&["a 0 0 x", "a 18446744073709551615 0 x"]).is_err());
}

#[test]
fn a_fork_shows_also_when_a_node_reaches_the_height_later() {
    let chain = sampled(&["a 4 0 w\na 5 0 x\nb 4 0 w", "b 5 0 y"]);
    assert_eq!(chain.no_fork().unwrap_err(), "at height 5, a has x and b y");
    assert!(sampled(&["a 5 0 x\nb 5 0 x"]).no_fork().is_ok());
    assert!(sampled(&["a 5 0 x", "a 5 0 x\nb 4 0 w"]).no_fork().is_err(), "nothing was compared");
}

#[test]
fn the_next_sample_begins_at_the_slowest_node() {
    assert_eq!(Chain::default().from(), 0);
    assert_eq!(sampled(&["a 9 0 x\nb 4 0 w"]).from(), 4);
    assert_eq!(sampled(&["a 9000 0 x\nb 4 0 w"]).from(), 8000);
}

#[test]
fn the_longest_halt_counts() {
    let chain = sampled(&["a 1 0 x", "a 2 0 y", "a 2 0 y", "a 2 0 y", "a 3 0 z", "a 3 0 z"]);
    assert_eq!(chain.longest_halt(), Duration::from_secs(2));
}

#[test]
fn bad_output_changes_nothing() {
    for bad in ["", "a 1 0 x\na 2 0", "a 1 0 x y", "a -1 0 x", "a 1 one x"] {
        let mut chain = Chain::default();
        assert!(chain.add(bad, Duration::ZERO, Duration::ZERO).is_err() && chain.top().is_none(), "{bad}");
    }
}
