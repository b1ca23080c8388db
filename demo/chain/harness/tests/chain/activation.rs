//! The fix that changes a validity rule takes effect at one height, or not at all.

use chain_harness::{Network, Validator, wait_until};
use serde_json::{Value, json};

use crate::assert_says;

const PATCH: &str = "reserved-keys";
const STATUS: &str = "status reserved-keys 1 height";
/// Heights from the first request to the point: time enough for all requests on a busy machine.
const LEAD: u64 = 45;

/// Arms and commits these validators, and returns the point with its terms.
fn commit(validators: &[Validator], threshold: u8) -> (u64, String) {
    let at = validators[0].height() + LEAD;
    let terms = format!("reserved-keys 1 height {at} {threshold} 3");
    for (request, state) in [("arm", "armed"), ("commit", "committed")] {
        for validator in validators {
            assert_says(&validator.ask(&format!("{request} {terms}")), &format!("standing {state} {at} "));
        }
    }
    (at, terms)
}

fn flag(validator: &Validator, height: u64) -> Value {
    validator.reach(height);
    validator.json(&format!("/blocks/{height}"))["rules"].take()
}

#[test]
fn the_rule_begins_at_one_height_on_all_validators() {
    let mut network = Network::of(4);
    for validator in network.iter() {
        validator.suture("apply", PATCH, &["--dark"]);
        assert_says(&validator.ask("arm reserved-keys 1 height 100000 95 3"), "refused unsupported");
        validator.suture("toggle", PATCH, &["enable"]);
    }
    assert_eq!(network[0].put("system/owner", "anybody"), 202);
    wait_until("the hole is still open", || network[3].has("system/owner", "anybody"));
    assert_says(&network[0].ask("arm reserved-keys 1 height 1 95 0"), "refused past");

    let (at, _) = commit(&network, 95);
    // The promise survives a restart.
    network[2].kill();
    network[2].start("chain.reserved-keys");
    // Forbidden writes are still on their way when the rule begins.
    for height in at - 4..at {
        for validator in network.iter() {
            validator.reach(height);
            assert!([202, 400].contains(&validator.put("system/owner", &height.to_string())));
        }
    }
    for validator in network.iter() {
        assert_eq!(flag(validator, at - 1), json!([]));
        assert_eq!(flag(validator, at), json!([{ "feature": PATCH, "version": 1, "since": at }]));
        assert_says(&validator.ask(STATUS), &format!("standing active {at} "));
        assert_eq!(validator.put("system/owner", "anybody"), 400);
    }
    network.agree();
    assert!(
        (at..=network[0].height())
            .all(|height| network[0].json(&format!("/blocks/{height}"))["transactions"] == 0)
    );
}

#[test]
fn a_call_off_after_the_commit_leaves_the_rule_off() {
    let network = Network::of(4);
    for validator in network.iter() {
        validator.apply(PATCH);
    }
    let (mut next, mut signals) = (network[0].height() + 1, 0);
    let (at, terms) = commit(&network, 95);
    while signals < 4 {
        network[0].reach(next);
        signals += network[0].json(&format!("/blocks/{next}"))["signals"].as_array().unwrap().len();
        next += 1;
        assert!(next < at, "the commits are in no block");
    }
    for validator in network.iter() {
        assert_says(&validator.ask(&format!("call-off {terms}")), "standing");
    }
    for validator in network.iter() {
        assert_eq!(flag(validator, at + 1), json!([]));
        assert_says(&validator.ask(STATUS), &format!("standing called-off {at} "));
    }
    assert_eq!(network[0].put("system/owner", "anybody"), 202);
    wait_until("the old rule holds", || network[3].has("system/owner", "anybody"));
}

#[test]
fn a_validator_without_the_rule_stops_and_goes_on_when_patched() {
    let mut network = Network::of(4);
    for validator in &network[..3] {
        validator.apply(PATCH);
    }
    let (at, _) = commit(&network[..3], 75);
    network[0].reach(at + 3);
    for restart in [false, true] {
        if restart {
            network[3].kill();
            network[3].start("chain");
        }
        wait_until("it has stopped", || network[3].ask(STATUS).starts_with("standing stopped"));
        network[0].reach(network[0].height() + 2);
        assert_eq!(network[3].height(), at - 1);
        assert!(network[3].says("chain_stopped") && !network[3].says("consensus_caught_up"));
    }
    assert_says(
        &network[3].log(),
        &format!("stopped before height {at}: version 1 of reserved-keys is active"),
    );
    network[3].apply(PATCH);
    network.agree();
    network.wait_until_whole();

    // A rollback after the activation stops a validator too, and forks nothing.
    network[3].suture("toggle", PATCH, &["disable"]);
    let last = network[3].height();
    network[0].reach(last + 6);
    assert!(network[3].height() <= last + 1);
    assert_eq!(network[3].put("system/owner", "anybody"), 503);
    network[3].suture("toggle", PATCH, &["enable"]);
    network.agree();
}
