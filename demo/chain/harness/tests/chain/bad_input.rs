//! Bad requests, options and files get a clear refusal.

use std::fs;

use chain_harness::{Network, command, fails, frame};

use crate::assert_says;

#[test]
fn bad_requests_are_refused() {
    let network = Network::of(1);
    let validator = &network[0];
    assert_eq!(validator.put(&"k".repeat(65), ""), 400);
    assert_eq!(validator.put("k", &"v".repeat(1025)), 400);
    assert_eq!(validator.post(&[1, 0]), 400);
    assert!(validator.says("chain_rejections_total{reason=\"key\"}"));
    assert_eq!(validator.get("/blocks/18446744073709551615"), None);
    assert_eq!(validator.send(b"\0\0\r\n\r\n").unwrap().0, 400);
    assert_eq!(validator.send(b"PUT /keys/k HTTP/1.1\r\nContent-Length: 9999999\r\n\r\n").unwrap().0, 413);
    assert_eq!(validator.send(b"PUT /keys/k HTTP/1.1\r\nContent-Length: 9\r\n\r\nshort").unwrap().0, 400);
    assert_says(&validator.ask("hello"), "refused malformed");
    network.agree();
}

#[test]
fn no_changed_request_ends_a_fixed_validator() {
    let network = Network::of(1);
    network[0].apply("frame-length");
    let body = [frame("one", "1"), frame("two", "22")].concat();
    let good =
        [format!("POST /transactions HTTP/1.1\r\nContent-Length: {}\r\n\r\n", body.len()).into_bytes(), body]
            .concat();
    for place in 0..good.len() {
        for byte in [0, b'\n', b'9', 0xff] {
            let mut changed = good.clone();
            changed[place] = byte;
            let (status, _) = network[0].send(&changed).unwrap();
            assert!([202, 400, 404, 413].contains(&status), "{status} for byte {byte} at {place}");
        }
    }
    network.agree();
}

#[test]
fn bad_settings_are_refused() {
    let network = Network::init(2, 200, 1000);
    let home = &network[0].home;
    let init =
        |options: &str| fails(command("chain").arg("init").arg(home.join("new")).args(options.split(' ')));
    assert_says(&init("--validators 0"), "between 1 and 64");
    assert_says(&init("--powers 1,2"), "one value, or 4");
    assert_says(&init("--powers 0"), "the power of v0");
    assert_says(&init("--port 65530"), "room for 8 ports");
    assert!(!home.join("new").exists());
    assert_says(&fails(command("chain").arg("init").arg(home.join(".."))), "exists");

    let run = || fails(command("chain").arg("run").arg(home));
    fs::write(home.join("data/state.v1"), "CHAIN-STATE\x01 and no more").unwrap();
    assert_says(&run(), "state.v1: the state is damaged");
    fs::write(home.join("signing/key.json"), "\"00\"").unwrap();
    assert_says(&run(), "key.json: a key has 64");
    fs::write(home.join("settings.json"), "{}").unwrap();
    assert_says(&run(), "settings.json: missing field");
}
