//! Each bad patch does its harm.

use std::fs;

use chain_harness::{Network, Validator, frame, succeeds, wait_until};

use crate::{assert_says, snapshot};

#[test]
fn the_slow_patch_slows_consensus() {
    let mut network = Network::of(4);
    network.load(50);
    for validator in network.iter() {
        validator.apply("bad-slow");
    }
    // One peer's announcement costs 0.4 s, which is two block times. A busy machine only adds to that.
    network[0].reach(network[0].height() + 2);
    let count = |bound: &str| {
        network[0].metric(&format!("consensus_block_interval_seconds_bucket{{le=\"{bound}\"}}")).unwrap()
    };
    let (quick, first) = (count("0.4"), network[0].height());
    network[0].reach(first + 6);
    assert!(count("0.4") - quick <= 3.0, "most blocks are slow");
    for validator in network.iter() {
        validator.suture("revert", "bad-slow", &[]);
    }
    network.agree();
}

#[test]
fn the_lagging_patch_delays_each_vote() {
    let network = Network::of(4);
    network[0].apply("bad-lag");
    wait_until("a proposal takes long", || network[0].metric("consensus_handling_seconds") >= Some(0.3));
    network[0].suture("revert", "bad-lag", &[]);
    wait_until("none does", || network[0].metric("consensus_handling_seconds") < Some(0.3));
    network.agree();
}

fn resident_kib(validator: &Validator) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", validator.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

#[test]
fn the_leaking_patch_keeps_memory_for_each_batch() {
    let network = Network::of(1);
    let growth = || {
        let before = resident_kib(&network[0]);
        for _ in 0..20 {
            assert_eq!(network[0].post(&frame("key", "value")), 202);
        }
        resident_kib(&network[0]).saturating_sub(before)
    };
    assert!(growth() < 20_000);
    network[0].apply("bad-leak");
    assert!(growth() > 40_000);
}

#[test]
fn the_rejecting_patch_refuses_good_batches() {
    let network = Network::of(1);
    network[0].apply("bad-reject");
    assert_eq!(network[0].post(&frame("key", "value")), 400);
    assert!(network[0].says("chain_refused_submissions_total"));
    network[0].suture("revert", "bad-reject", &[]);
    assert_eq!(network[0].post(&frame("key", "value")), 202);
}

#[test]
fn the_forking_patch_stops_the_validator_that_has_it_early() {
    let mut network = Network::of(4);
    network[3].apply("bad-fork");
    assert_eq!(network[0].put("Key", "value"), 202);
    wait_until("it finds its fork", || network[3].says("chain_forked"));
    assert!(network[3].has("key", "value") && network[0].has("Key", "value"));
    assert_says(network[3].json("/status")["stopped"].as_str().unwrap(), "fork: the quorum doesn't have");
    assert!(!network[3].says("consensus_caught_up"));
    let last = network[3].height();
    network[0].reach(last + 4);
    assert_eq!(network[3].height(), last);

    network[3].kill();
    let file = network[3].home.join("snapshot");
    fs::write(&file, network[0].get("/snapshot").unwrap()).unwrap();
    succeeds(&mut snapshot("chain", "load", &network[3], &file));
    network[3].start("chain");
    network.agree();
}
