//! The fixes that need no activation close their holes live, and all patches have the right class.

use chain_harness::{Network, built, command, frame, succeeds, wait_until};

use crate::assert_says;

/// A frame that announces a key and a value, and has neither.
const CRAFTED: [u8; 3] = [9, 0, 9];

#[test]
fn a_crafted_frame_ends_only_a_validator_without_the_fix() {
    let mut network = Network::of(4);
    network.load(50);
    for validator in &network[..3] {
        validator.apply("frame-length");
        assert_eq!(validator.post(&CRAFTED), 400);
        assert_eq!(validator.post(&frame("good", "yes")), 202);
    }
    network.agree();

    assert!(network[3].request("POST", "/transactions", &CRAFTED).is_err());
    wait_until("it has crashed", || !network[3].is_running());
    assert_says(&network[3].log(), "panicked");
    network[0].reach(network[0].height() + 2);
}

#[test]
fn the_pool_has_a_limit_only_with_the_fix() {
    // Without a quorum no block empties the pools.
    let mut network = Network::init(4, 200, 1000);
    network[0].start("chain");
    network[1].start("chain");
    network[1].apply("pool-limit");
    let batch =
        |number| (0..1000).flat_map(|index| frame(&format!("{number}/{index}"), "")).collect::<Vec<_>>();
    let flood = |index: usize| (0..6).map(|number| network[index].post(&batch(number))).collect::<Vec<_>>();
    assert_eq!(flood(0), [202; 6]);
    assert_eq!(flood(1), [202, 202, 202, 202, 503, 503]);
    assert_eq!(network[0].metric("chain_pool_transactions"), Some(6000.0));
    assert_eq!(network[1].metric("chain_pool_transactions"), Some(4000.0));

    network[2].start("chain");
    network[3].start("chain");
    wait_until("blocks have made room", || network[1].post(&batch(9)) == 202);
}

#[test]
fn each_patch_has_its_consensus_class() {
    let cases = tempfile::tempdir().unwrap();
    for (patch, class) in [
        ("frame-length", "local"),
        ("greeting-length", "wire"),
        ("announcement-checksum", "wire"),
        ("pool-limit", "wire"),
        ("reserved-keys", "replicated"),
        ("state-checksum", "wire"),
        ("bad-slow", "wire"),
        ("bad-leak", "local"),
        ("bad-lag", "wire"),
        ("bad-crash", "local"),
        ("bad-reject", "local"),
        ("bad-fork", "replicated"),
    ] {
        let case = |verb| {
            let mut suture = command("suture");
            suture
                .current_dir(&cases)
                .env("SUTURE_STATE_DIR", cases.path())
                .args(["--json", "case", verb, patch]);
            suture
        };
        succeeds(case("new").args(["--title", patch, "--program", "chain"]));
        let answer = succeeds(case("classify").arg("--delta").arg(built(&format!("{patch}.delta"))));
        let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
        assert_eq!(answer["classification"]["class"]["counts"], class, "{patch}: {answer}");
    }
}
