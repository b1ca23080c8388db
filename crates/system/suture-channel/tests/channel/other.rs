//! Another channel can't take over the datastore or the output directory of a channel.

use std::collections::BTreeMap;

use suture_channel::{Lifetimes, Role, Rotation, rotate};

use crate::fixture::{Client, Fixture, Key, copy, file_url};

/// Another channel of the same people, with the same keys.
fn another() -> Fixture {
    Fixture::at(Lifetimes::default(), "2026-01-01T00:17:00Z".parse().unwrap())
}

fn root(fixture: &Fixture, version: u64) -> Vec<u8> {
    std::fs::read(fixture.metadata(&format!("{version}.root.json"))).unwrap()
}

/// A new root with the same keys, published.
fn renew(fixture: &Fixture) {
    let rotation = Rotation { keys: BTreeMap::new(), renew: true };
    assert!(
        rotate(&fixture.dir, &rotation, &fixture.signers(&[Role::Root]), fixture.now).unwrap().is_complete()
    );
    fixture.publish();
}

#[test]
fn a_datastore_is_for_one_channel() {
    let (mut ours, other) = (Fixture::new(), another());
    let mut client = ours.client();
    let before = file_url(&ours.copy("before"));
    ours.wait(1);
    ours.publish();
    let now = ours.now;
    client.fetch(&ours.serve().url(), now).unwrap();
    assert_eq!(client.refusal(&before, now).code(), "rollback");
    client.pin(root(&other, 1));
    let refusal = client.refusal(&other.serve().url(), now);
    assert_eq!(refusal.code(), "other-channel");
    assert!(refusal.to_string().contains("datastore") && refusal.help().contains("--datastore"), "{refusal}");
    // The server makes no difference, and the stored state is kept.
    assert_eq!(client.refusal(&ours.serve().url(), now).code(), "other-channel");
    client.pin(root(&ours, 1));
    assert_eq!(client.refusal(&before, now).code(), "rollback");
    client.fetch(&ours.serve().url(), now).unwrap();
}

/// Any root of the channel may be pinned, even one older than the first that was seen.
#[test]
fn any_root_of_the_channel_may_be_pinned() {
    let fixture = Fixture::new();
    (0..2).for_each(|_| renew(&fixture));
    let server = fixture.serve();
    let mut client = fixture.client();
    client.pin(root(&fixture, 2));
    client.fetch(&server.url(), fixture.now).unwrap();
    (0..2).for_each(|_| renew(&fixture));
    for version in [5, 1, 4, 3, 2] {
        client.pin(root(&fixture, version));
        client.fetch(&server.url(), fixture.now).unwrap();
    }
}

/// A root that bears the right version, and that the root before it has not signed.
#[test]
fn a_root_that_does_not_follow_is_of_another_channel() {
    let fixture = Fixture::new();
    let mut client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    let thieves = [70, 71].map(Key::new);
    fixture.forge("1.root.json", "2.root.json", &[&thieves[0], &thieves[1]], |signed| {
        signed["version"] = 2.into();
    });
    client.pin(root(&fixture, 2));
    assert_eq!(client.refusal(&fixture.serve().url(), fixture.now).code(), "other-channel");
}

#[test]
fn a_directory_is_for_one_channel() {
    let (ours, other) = (Fixture::new(), another());
    let client = ours.client();
    client.fetch(&ours.serve().url(), ours.now).unwrap();
    let stranger = other.client();
    copy(&client.out(), &stranger.out());
    let refusal = stranger.refusal(&other.serve().url(), other.now);
    assert_eq!(refusal.code(), "other-channel");
    assert!(refusal.to_string().contains("out`") && refusal.help().contains("--out"), "{refusal}");
    // The channel is still recognized after a lost datastore and a new root.
    renew(&ours);
    let forgetful = ours.client();
    copy(&client.out(), &forgetful.out());
    forgetful.fetch(&ours.serve().url(), ours.now).unwrap();
}

/// With shared keys, the other channel's metadata is validly signed and newer.
#[test]
fn metadata_of_another_channel_is_refused() {
    let (ours, mut other) = (Fixture::new(), another());
    let client = ours.client();
    client.fetch(&ours.serve().url(), ours.now).unwrap();
    let seen = client.seen();
    let refused = |other: &Fixture, client: &Client| {
        let refusal = client.refusal(&other.serve().url(), other.now);
        assert_eq!(refusal.code(), "other-channel", "{refusal}");
        assert!(refusal.to_string().contains("signed for one that began with another root"), "{refusal}");
    };
    other.wait(1);
    other.publish();
    refused(&other, &client);
    assert_eq!(client.seen(), seen);
    // A new client detects it from the pinned root.
    refused(&other, &ours.client());
    // Our keys have also signed the other channel's newer root.
    renew(&other);
    refused(&other, &client);
    assert_eq!(client.seen(), seen);
    // That root isn't stored when the rest of the metadata has expired, either.
    other.wait(48);
    assert_eq!(client.refusal(&other.serve().url(), other.now).code(), "other-channel");
    let other = another();
    renew(&other);
    std::fs::write(other.metadata("timestamp.json"), "{}").unwrap();
    assert_eq!(client.refusal(&other.serve().url(), other.now).code(), "malformed");
    assert_eq!(client.seen(), seen);
}

/// A later pinned root carries the channel id. Without the id, the chain is followed from the first
/// root.
#[test]
fn a_channel_is_known_by_its_first_root() {
    let (ours, other) = (Fixture::new(), another());
    for fixture in [&ours, &other] {
        renew(fixture);
    }
    let mut client = ours.client();
    client.pin(root(&ours, 2));
    client.fetch(&ours.serve().url(), ours.now).unwrap();
    let mut client = ours.client();
    client.pin(root(&ours, 2));
    assert_eq!(client.refusal(&other.serve().url(), other.now).code(), "other-channel");

    let fixture = Fixture::new();
    let [a, b] = [&fixture.keys[&Role::Root][0], &fixture.keys[&Role::Root][1]];
    fixture.forge("1.root.json", "2.root.json", &[a, b], |signed| signed["version"] = 2.into());
    let mut client = fixture.client();
    client.pin(root(&fixture, 2));
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    // Without the first root, a new client can't identify the channel.
    std::fs::remove_file(fixture.metadata("1.root.json")).unwrap();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    let mut client = Client::new(root(&fixture, 2));
    assert_eq!(client.refusal(&fixture.serve().url(), fixture.now).code(), "other-channel");
    client.pin(root(&other, 1));
    assert_eq!(client.refusal(&fixture.serve().url(), fixture.now).code(), "other-channel");
}

/// Metadata without a channel id is accepted, and gets the id once the targets key is available.
#[test]
fn a_channel_that_does_not_say_which_it_is() {
    let fixture = Fixture::new();
    let [targets, snapshot, timestamp] =
        [Role::Targets, Role::Snapshot, Role::Timestamp].map(|role| &fixture.keys[&role][0]);
    let named = |signed: &serde_json::Value| signed["channel_sha256"].is_string();
    fixture.forge("1.targets.json", "1.targets.json", &[targets], |signed| {
        assert!(named(signed));
        signed.as_object_mut().unwrap().remove("channel_sha256");
        signed["targets"]["policy.root.toml"].as_object_mut().unwrap().remove("custom");
    });
    let listed = fixture.listed("1.targets.json", 1);
    fixture.forge("1.snapshot.json", "1.snapshot.json", &[snapshot], |signed| {
        signed["meta"]["targets.json"] = listed;
    });
    let listed = fixture.listed("1.snapshot.json", 1);
    fixture.forge("timestamp.json", "timestamp.json", &[timestamp], |signed| {
        signed["meta"]["snapshot.json"] = listed;
    });
    fixture.client().fetch(&fixture.serve().url(), fixture.now).unwrap();
    let machines = fixture.signers(&[Role::Snapshot, Role::Timestamp]);
    let published =
        suture_channel::publish(&fixture.dir, suture_channel::Scope::Content, &machines, fixture.now)
            .unwrap();
    assert_eq!(published.roles[&Role::Targets].0, 1);
    assert_eq!(fixture.publish().roles[&Role::Targets].0, 2);
    fixture.client().fetch(&fixture.serve().url(), fixture.now).unwrap();
    let text = std::fs::read(fixture.metadata("2.targets.json")).unwrap();
    assert!(named(&serde_json::from_slice::<serde_json::Value>(&text).unwrap()["signed"]));
}

/// A client that is too many roots behind reports the limit, not another channel.
#[test]
fn roots_that_are_too_many_to_follow() {
    let fixture = Fixture::new();
    let mut client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    let [a, b] = [&fixture.keys[&Role::Root][0], &fixture.keys[&Role::Root][1]];
    fixture.forge("1.root.json", "300.root.json", &[a, b], |signed| signed["version"] = 300.into());
    client.pin(root(&fixture, 300));
    assert_eq!(client.refusal(&fixture.serve().url(), fixture.now).code(), "too-much");
}
