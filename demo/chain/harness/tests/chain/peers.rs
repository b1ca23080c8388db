//! Validators negotiate their messages, and survive what a faulty one sends.

use std::fs;

use chain_harness::{Network, Validator, command, fails, succeeds, wait_until};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use suture_activation::{ChainId, Ledger, Node, Nonce, Support};

use crate::assert_says;

/// A greeting with two empty lists.
const CRAFTED: [u8; 9] = [0; 9];

/// A greeting of a chain of four, with this offer for `v0`.
fn greeting(offer: &[u8]) -> Vec<u8> {
    let (count, length) = (4_u32.to_le_bytes(), (offer.len() as u32).to_le_bytes());
    [&[0][..], &count, &[0; 4], &count, &[1], &length, offer, &[0; 3]].concat()
}

fn await_peers(validator: &Validator, peers: &Value) {
    wait_until(&format!("the peers are {peers}"), || validator.json("/status")["peers"] == *peers);
}

/// Waits until the validator takes one more announcement of this version.
fn await_announcement(validator: &Validator, version: u8) {
    let count = || validator.metric(&format!("chain_announcements_total{{version=\"{version}\"}}"));
    let before = count();
    wait_until(&format!("an announcement of version {version}"), || count() > before);
}

#[test]
fn a_crafted_greeting_ends_only_a_validator_without_the_fix() {
    let mut network = Network::of(4);
    for validator in &network[..2] {
        validator.apply("greeting-length");
    }
    network[3].send_to_peers(&[CRAFTED.to_vec()]);
    wait_until("it has crashed", || !network[2].is_running());
    assert_says(&network[2].log(), "panicked");
    for validator in &network[..2] {
        wait_until("it has refused", || validator.log().contains("v3: its greeting lacks members"));
        validator.reach(validator.height() + 2);
    }
}

#[test]
fn a_new_version_is_sent_only_while_all_peers_have_it() {
    let mut network = Network::of(4);
    network.load(50);
    for validator in &network[..3] {
        validator.apply("announcement-checksum");
    }
    await_peers(&network[0], &json!({ "v1": 2, "v2": 2, "v3": 1 }));
    await_peers(&network[3], &json!({ "v0": 1, "v1": 1, "v2": 1 }));
    await_announcement(&network[3], 1);
    network.agree();
    assert_eq!(network[3].metric("chain_rejections_total{reason=\"gossip\"}"), None);

    network[3].apply("announcement-checksum");
    await_announcement(&network[3], 2);
    network[3].suture("revert", "announcement-checksum", &[]);
    await_announcement(&network[3], 1);

    network[1].kill();
    network[1].start("chain");
    await_peers(&network[0], &json!({ "v1": 1, "v2": 2, "v3": 1 }));
    network.agree();
}

#[test]
fn a_floor_keeps_an_old_build_out() {
    let mut network = Network::init(4, 200, 1000);
    succeeds(command("chain").arg("floor").arg(&network[0].home).args(["announcement", "2"]));
    for (index, validator) in network.iter_mut().enumerate() {
        validator.start(if index == 1 { "chain.announcement-checksum" } else { "chain" });
    }
    assert!(network[0].says("chain_stopped"));
    let late = fails(command("chain").arg("floor").arg(&network[1].home).args(["announcement", "2"]));
    assert_says(&late, "Stop it first");
    network[0].apply("announcement-checksum");
    let refusal = "the peer is below the floor, version 2 of announcement: patch or upgrade the peer";
    await_peers(&network[0], &json!({ "v1": 2, "v2": refusal, "v3": refusal }));
    network[2].apply("announcement-checksum");
    await_peers(&network[0], &json!({ "v1": 2, "v2": 2, "v3": refusal }));
}

fn chain_id(validator: &Validator) -> [u8; 32] {
    let settings: Value =
        serde_json::from_slice(&fs::read(validator.home.join("settings.json")).unwrap()).unwrap();
    let mut digest = Sha256::new();
    for member in settings["members"].as_array().unwrap() {
        digest.update(hex::decode(member["key"].as_str().unwrap()).unwrap());
        digest.update(member["power"].as_u64().unwrap().to_le_bytes());
    }
    digest.finalize().into()
}

fn offer(chain: &[u8]) -> Vec<u8> {
    let chain = ChainId::new(chain).unwrap();
    Node::new(chain, 3.into())
        .offer(&Ledger::<4>::new(chain, 1), &Support::new(), Nonce([7; 16]))
        .encode()
        .to_vec()
}

#[test]
fn hostile_offers_are_refused_with_their_reason() {
    let network = Network::of(4);
    let with_features = |list: &[u8]| [b"SUAO\x01\x04test\x01p", &[7; 16][..], list, &[0; 6]].concat();
    let features = (0..5000).flat_map(|number| format!("\x05f{number:04}\x01\x01").into_bytes());
    for (offer, reason) in [
        (offer(b"other"), "belongs to the chain \"other\""),
        (offer(&chain_id(&network[0])), "a replay"),
        (with_features(&[b"\x01\x04wire\x01", &[0x80; 9][..], b"\x02"].concat()), "the version is too large"),
        (with_features(&[0x88, 0x27].into_iter().chain(features).collect::<Vec<_>>()), "5000 features"),
    ] {
        network[3].send_to_peers(&[greeting(&offer)]);
        wait_until(reason, || network[0].log().contains(reason));
    }
    await_peers(&network[0], &json!({ "v1": 1, "v2": 1, "v3": 1 }));
    network.agree();
}

#[test]
fn no_changed_message_ends_a_fixed_validator() {
    let network = Network::of(4);
    for validator in &network[..3] {
        validator.apply("greeting-length");
    }
    let one = 1_u32.to_le_bytes();
    let announcement = [&[1][..], &[0xff; 8], &one, &one, b"k", &one, b"v", &[0; 4]].concat();
    let mut messages = Vec::new();
    for good in [announcement, greeting(&offer(b"other"))] {
        for place in 0..good.len() {
            messages.push(good[..place].to_vec());
            messages.extend([0, 1, 0xff].map(|byte| [&good[..place], &[byte], &good[place + 1..]].concat()));
        }
    }
    for part in messages.chunks(32) {
        network[3].send_to_peers(part);
    }
    network.agree();
    assert!(network[0].metric("chain_rejections_total{reason=\"handshake\"}") > Some(32.0));
    await_peers(&network[0], &json!({ "v1": 1, "v2": 1, "v3": 1 }));
}
