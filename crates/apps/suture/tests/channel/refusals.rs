//! Channel failures: exit code 5 for trust errors and 2 for bad input, each with a reason.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use crate::fixture::{Fixture, RULE};

/// Refused, with these words, and with the same exit code in JSON.
fn refused(fixture: &Fixture, more: &[&str], words: &str) {
    let outcome = fixture.fetch(more);
    assert_eq!(outcome.exit, 5, "{}", outcome.stderr);
    assert!(outcome.stderr.contains(words), "{}", outcome.stderr);
    let document = fixture.fetch(&[more, &["--json"]].concat()).json();
    assert_eq!((&document["schema"], &document["error"]["exit"]), (&1.into(), &5.into()));
    assert_ne!(document["error"]["help"].as_str().unwrap(), "");
}

/// The first file of the channel's targets whose name has this end.
fn target(fixture: &Fixture, end: &str) -> PathBuf {
    let entries =
        fs::read_dir(fixture.path("channel/public/targets")).unwrap().flatten().map(|entry| entry.path());
    entries.into_iter().find(|path| path.to_string_lossy().ends_with(end)).unwrap()
}

#[test]
fn a_channel_that_nobody_has_refreshed() {
    let fixture = Fixture::new();
    fixture.publish_first(&["--at", "2020-01-01T00:00:00Z"]);
    refused(&fixture, &[], "freeze: the root metadata expired at 2020-12-31T00:00:00Z");
}

#[test]
fn tampering() {
    let fixture = Fixture::new();
    fixture.publish_first(&[]);
    let timestamp = fixture.path("channel/public/metadata/timestamp.json");
    let old = fs::read(&timestamp).unwrap();
    fixture.does("channel publish channel --key machine", &[]);
    assert_eq!(fixture.fetch(&[]).exit, 0);
    let new = fs::read(&timestamp).unwrap();
    fs::write(&timestamp, old).unwrap();
    refused(&fixture, &[], "rollback: version 1 of the timestamp metadata is offered");
    fs::write(
        &timestamp,
        String::from_utf8(new.clone()).unwrap().replace("\"version\": 2", "\"version\": 3"),
    )
    .unwrap();
    refused(&fixture, &[], "0 good signatures by keys of that role, and 1 are needed");
    fs::write(&timestamp, new).unwrap();
    fs::write(target(&fixture, ".policy.1.cedar"), "permit(principal, action, anything);\n").unwrap();
    refused(&fixture, &[], "is not what was signed");
    assert_eq!(fixture.read("got/trust/policy/1.cedar"), RULE);
}

#[test]
fn another_root() {
    let fixture = Fixture::new();
    fixture.publish_first(&[]);
    let root = fixture.read("pinned.json").replace("\"version\": 1", "\"version\": 2");
    fs::write(fixture.path("pinned.json"), root).unwrap();
    refused(&fixture, &[], "the pinned root can't be trusted");
}

/// Two channels can't share a datastore: it would protect neither.
#[test]
fn another_channel() {
    let fixture = Fixture::new();
    // The same keys in the same second would create an identical channel.
    let earlier = jiff::Timestamp::now() - jiff::SignedDuration::from_mins(10);
    fixture.publish_first(&["--at", &earlier.to_string()]);
    assert_eq!(fixture.fetch(&[]).exit, 0);
    let seen = fixture.read("seen/trusted.json");
    fs::rename(fixture.path("channel"), fixture.path("first")).unwrap();
    fixture.publish_first(&[]);
    refused(&fixture, &[], "the datastore `seen` is of another channel");
    assert_eq!(fixture.read("seen/trusted.json"), seen);
    fs::remove_dir_all(fixture.path("seen")).unwrap();
    refused(&fixture, &[], "what is in `got` is of another channel");
    fs::remove_dir_all(fixture.path("got")).unwrap();
    assert_eq!(fixture.fetch(&[]).exit, 0);
}

#[test]
fn keys_that_are_not_there() {
    let fixture = Fixture::new();
    fixture.publish_first(&[]);
    fixture.bundle();
    fixture.does("channel add channel --bundle fix.bundle", &[]);
    let outcome = fixture.run("channel publish channel --key machine", &[]);
    assert_eq!(outcome.exit, 5);
    assert!(
        outcome.stderr.contains("1 of the keys of the patches role is missing, one of: SHA256:"),
        "{}",
        outcome.stderr
    );
}

#[test]
fn bad_input() {
    let fixture = Fixture::new();
    fixture.publish_first(&[]);
    fixture.bundle();
    fs::create_dir_all(fixture.path("stray")).unwrap();
    fs::write(fixture.path("stray/root.toml"), fixture.root()).unwrap();
    fs::write(fixture.path("stray/1.cedar"), RULE).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(fixture.path("pipe")).status().unwrap().success());
    fs::write(fixture.path("open"), "text").unwrap();
    fs::write(fixture.path("text"), "text").unwrap();
    fs::set_permissions(fixture.path("text"), fs::Permissions::from_mode(0o600)).unwrap();
    std::process::Command::new("ssh-keygen")
        .args(["-q", "-t", "ecdsa", "-N", "", "-f", "other"])
        .current_dir(fixture.path(""))
        .status()
        .unwrap();
    let rows = [
        ("channel show nowhere", "there is no channel in it"),
        ("channel add channel", "--bundle"),
        ("channel add channel --bundle nothing", "can't be read"),
        ("channel add channel --policy channel", "is not part of one"),
        ("channel add channel --policy stray", "`1.cedar` is not part of one"),
        ("policy check fix.bundle --trust stray", "have no effect there"),
        ("channel add channel --bundle fix.delta", "is not a bundle"),
        ("channel add channel --bundle check.c", "is not a bundle"),
        ("channel add channel --bundle fix.bundle --embargo-until 2999-01-01T00:00:00Z", "there are none"),
        (
            "channel add channel --bundle fix.bundle --embargo-until 2999-01-01T00:00:00Z --to bob",
            "neither an age nor",
        ),
        ("channel add channel --bundle fix.bundle --embargo-until tomorrow --to bob", "tomorrow"),
        ("channel publish channel --key text", "it is not a private key"),
        ("channel publish channel --agent SHA256:nobody", "there is no agent"),
        ("channel publish channel --key other", "only ssh-ed25519"),
        ("channel reveal channel fix.bundle", "nothing of that name is under embargo"),
        ("channel rotate channel --key ada", "no key is to be changed"),
        ("channel rotate channel --timestamp-key text", "not an OpenSSH public key"),
        ("channel init channel --root-key ada", "there are none"),
        ("channel init other --root-key ada --root-threshold 2", "2 of 1"),
        ("channel init other --expires timestamp=soon", "not a time"),
        // Reading a FIFO would block forever.
        ("fetch file:///x --root pipe --datastore seen --out got", "it is not a file"),
        ("fetch nowhere --root pinned.json --datastore seen --out got", "not a URL"),
        ("fetch ftp://x --root pinned.json --datastore seen --out got", "neither https, http nor file"),
        ("fetch file:///x --root text --datastore seen --out got", "not a TUF root"),
        ("fetch file:///x --root pinned.json --datastore seen --out rules", "no fetch has written"),
        (
            "fetch file:///x --root pinned.json --datastore seen --out got --identity open",
            "others can read it",
        ),
    ];
    for (line, words) in rows {
        let outcome = fixture.run(line, &[]);
        assert_eq!(outcome.exit, 2, "{line}: {}", outcome.stderr);
        assert!(outcome.stderr.contains(words), "{line}: {}", outcome.stderr);
    }
}
