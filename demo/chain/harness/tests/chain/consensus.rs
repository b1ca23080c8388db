//! The unpatched chain decides, and its validators come back after faults.

use std::fs;

use chain_harness::{Network, command, fails, frame, succeeds, wait_until};

use crate::{assert_says, snapshot};

const V3_UP: &str = "consensus_member_up{member=\"v3\"}";

#[test]
fn validators_decide_the_same_blocks_and_report_it() {
    let network = Network::of(4);
    assert_eq!(network[1].put("colour", "green"), 202);
    assert_eq!(network[2].post(&[frame("a", "1"), frame("b", "2")].concat()), 202);
    for validator in network.iter() {
        wait_until("all values are committed", || {
            validator.has("colour", "green") && validator.has("b", "2")
        });
    }
    network.agree();

    let load = succeeds(command("chain").args([
        "load",
        "--seconds",
        "1",
        "--rate",
        "20",
        &network[0].http.to_string(),
    ]));
    assert_says(&load, " 0 rejected");
    wait_until("the load is committed", || network[3].get("/keys/load/19").is_some());

    let own = &network[1];
    assert!(own.says("consensus_member_self{member=\"v1\"}"));
    assert_eq!(own.metric("consensus_member_self{member=\"v0\"}"), None);
    assert!(own.says("consensus_member_power{member=\"v3\"}"));
    assert!(own.says("consensus_timeout_seconds"));
    for series in [
        "height",
        "commit_seconds_count",
        "block_interval_seconds_count",
        "proposal_seconds_count",
        "prevote_seconds_count",
    ] {
        wait_until(series, || own.metric(&format!("consensus_{series}")) > Some(1.0));
    }
    wait_until("it is about to propose", || own.says("consensus_leader"));
    wait_until("its turn is over", || !own.says("consensus_leader"));
}

#[test]
fn a_killed_validator_catches_up_and_votes_again() {
    let mut network = Network::of(4);
    network[3].kill();
    wait_until("the others miss it", || !network[0].says(V3_UP));
    assert_eq!(network[0].put("meanwhile", "yes"), 202);
    let rounds = network[0].metric("consensus_rounds_above_zero_total");
    network[0].reach(network[0].height() + 9);
    assert!(network[0].metric("consensus_rounds_above_zero_total") > rounds, "its turns fail");

    network[3].start("chain");
    network.wait_until_whole();
    network.agree();
    assert!(network[3].has("meanwhile", "yes"));
    // Now the quorum needs it.
    network[1].kill();
    network[3].reach(network[3].height() + 3);
}

#[test]
fn a_silent_validator_counts_as_down_and_catches_up() {
    let network = Network::of(4);
    network[3].signal("STOP");
    wait_until("the others miss it", || !network[0].says(V3_UP));
    network[0].reach(network[0].height() + 6);
    network[3].signal("CONT");
    network.agree();
    network.wait_until_whole();
}

#[test]
fn the_chain_goes_on_after_all_validators_were_killed() {
    let mut network = Network::of(4);
    network.load(50);
    for _ in 0..2 {
        network.agree();
        for validator in &mut network[1..] {
            validator.kill();
        }
        wait_until("the last one has no quorum", || !network[0].says("consensus_caught_up"));
        network[0].kill();
        // A record that was being written.
        let blocks = network[0].home.join("data/blocks");
        fs::write(&blocks, [fs::read(&blocks).unwrap(), vec![7; 40]].concat()).unwrap();
        network = network.started();
    }
    network.agree();
}

#[test]
fn a_snapshot_replaces_lost_state_but_never_goes_behind_the_votes() {
    let mut network = Network::of(4);
    let file = network[3].home.join("snapshot");
    assert_eq!(network[0].put("kept", "yes"), 202);
    wait_until("it is committed", || network[3].has("kept", "yes"));
    fs::write(&file, network[0].get("/snapshot").unwrap()).unwrap();
    assert_says(
        &fails(&mut snapshot("chain", "load", &network[3], &file)),
        "another process uses this validator",
    );
    network[3].reach(network[0].height() + 3);
    network[3].kill();
    assert_says(&fails(&mut snapshot("chain", "load", &network[3], &file)), "could sign twice");
    fs::remove_dir_all(network[3].home.join("data")).unwrap();
    assert_says(&fails(command("chain").arg("run").arg(&network[3].home)), "could sign twice");

    network[0].reach(network[0].height() + 2);
    fs::write(&file, network[0].get("/snapshot").unwrap()).unwrap();
    succeeds(&mut snapshot("chain", "load", &network[3], &file));
    network[3].start("chain");
    network.agree();
    assert!(network[3].has("kept", "yes"));
    assert_eq!(network[3].get("/blocks/1"), None);

    let other = Network::init(1, 200, 1000);
    assert_says(&fails(&mut snapshot("chain", "load", &other[0], &file)), "another chain");
}
