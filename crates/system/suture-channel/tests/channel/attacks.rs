//! The attacks of the TUF specification (2.1.2) by a man in the middle without keys. Each tampers
//! with a real repository behind a real server, after the client has seen an honest one.

use std::path::Path;

use suture_channel::{Lifetime, Lifetimes, Rejection, Role, add_bundle};

use crate::fixture::{Client, Fixture, Key, copy};
use crate::server::Server;

/// A channel with two publications; the client has seen the second one; `before` is the first.
fn second_publication() -> (Fixture, Client, std::path::PathBuf) {
    let mut fixture = Fixture::new();
    let before = fixture.copy("before");
    fixture.wait(1);
    add_bundle(&fixture.dir, "second.bundle", b"more", None, None).unwrap();
    fixture.publish();
    let client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    (fixture, client, before)
}

#[test]
fn rollback_to_an_old_channel() {
    let (fixture, client, before) = second_publication();
    let server = Server::start(before, None);
    let refusal = client.refusal(&server.url(), fixture.now);
    assert_eq!(refusal, Rejection::Rollback { role: "timestamp".into(), offered: 1, known: 2 });
    // A new client can't detect the rollback. Only expiry protects it.
    fixture.client().fetch(&server.url(), fixture.now).unwrap();
}

#[test]
fn freeze() {
    let (mut fixture, client, _) = second_publication();
    let server = fixture.serve();
    fixture.wait(25);
    let refusal = client.refusal(&server.url(), fixture.now);
    assert!(matches!(&refusal, Rejection::Expired { role, .. } if role == "timestamp"), "{refusal}");
    fixture.publish();
    client.fetch(&server.url(), fixture.now).unwrap();
}

#[test]
fn expired_metadata_of_every_role() {
    for role in Role::ALL {
        let mut lifetimes = Lifetimes::default();
        for other in Role::ALL {
            lifetimes.set(other, Lifetime::parse("1000d").unwrap());
        }
        lifetimes.set(role, Lifetime::parse("1h").unwrap());
        let mut fixture = Fixture::with(lifetimes);
        let (server, client) = (fixture.serve(), fixture.client());
        client.fetch(&server.url(), fixture.now).unwrap();
        fixture.wait(2);
        let refusal = client.refusal(&server.url(), fixture.now);
        assert!(
            matches!(&refusal, Rejection::Expired { role: expired, .. } if expired == role.name()),
            "{role}: {refusal}"
        );
    }
}

#[test]
fn a_clock_five_years_off() {
    let (fixture, client, _) = second_publication();
    let server = fixture.serve();
    let years = jiff::SignedDuration::from_hours(5 * 365 * 24);
    assert_eq!(client.refusal(&server.url(), fixture.now + years).code(), "expired");
    assert_eq!(client.refusal(&server.url(), fixture.now - years).code(), "clock-set-back");
    // The failed fetch didn't store the wrong time.
    client.fetch(&server.url(), fixture.now).unwrap();
}

#[test]
fn mix_and_match() {
    let (fixture, client, before) = second_publication();
    let server = fixture.serve();
    let honest = fixture.copy("honest");
    for (old, new) in [("1.snapshot.json", "2.snapshot.json"), ("1.patches.json", "2.patches.json")] {
        std::fs::copy(before.join("metadata").join(old), fixture.metadata(new)).unwrap();
        for client in [&client, &fixture.client()] {
            let refusal = client.refusal(&server.url(), fixture.now);
            assert_eq!(refusal.code(), "mix-and-match", "{refusal}");
            assert!(refusal.to_string().contains(new), "{refusal}");
        }
        copy(&honest, &fixture.dir.public());
    }
    client.fetch(&server.url(), fixture.now).unwrap();
}

#[test]
fn metadata_signed_with_any_key() {
    let (fixture, client, _) = second_publication();
    let server = fixture.serve();
    let stranger = Key::new(99);
    fixture.forge("timestamp.json", "timestamp.json", &[&stranger], |signed| signed["version"] = 9.into());
    let refusal = client.refusal(&server.url(), fixture.now);
    assert_eq!(refusal, Rejection::Threshold { role: "timestamp".into(), valid: 0, threshold: 1 });
    fixture.forge("1.root.json", "2.root.json", &[&stranger, &Key::new(98)], |signed| {
        signed["version"] = 2.into();
    });
    let refusal = client.refusal(&server.url(), fixture.now);
    assert_eq!(refusal, Rejection::Threshold { role: "root".into(), valid: 0, threshold: 2 });
}

#[test]
fn a_threshold_that_is_not_met() {
    let (fixture, client, _) = second_publication();
    let server = fixture.serve();
    let one = &fixture.keys[&Role::Root][0];
    fixture.forge("1.root.json", "2.root.json", &[one], |signed| signed["version"] = 2.into());
    let refusal = client.refusal(&server.url(), fixture.now);
    assert_eq!(refusal, Rejection::Threshold { role: "root".into(), valid: 1, threshold: 2 });
    assert!(
        refusal.to_string().contains("1 good signatures") && refusal.to_string().contains("2 are needed")
    );
    // The same key twice is one key.
    fixture.forge("1.root.json", "2.root.json", &[one, one], |signed| signed["version"] = 2.into());
    assert!(!matches!(client.refusal(&server.url(), fixture.now), Rejection::Threshold { valid: 2.., .. }));
}

#[test]
fn endless_data() {
    let (fixture, client, _) = second_publication();
    for ending in
        ["timestamp.json", "2.root.json", "2.snapshot.json", "2.patches.json", "bundle.second.bundle"]
    {
        let server = Server::start(fixture.dir.public(), Some(ending));
        let refusal = client.refusal(&server.url(), fixture.now);
        assert!(
            matches!(&refusal, Rejection::Endless { file, .. } if file.ends_with(ending)),
            "{ending}: {refusal}"
        );
    }
}

#[test]
fn a_file_that_was_changed() {
    let (fixture, client, _) = second_publication();
    let server = fixture.serve();
    let directory = fixture.dir.public().join("targets");
    let file = std::fs::read_dir(&directory).unwrap().flatten().map(|entry| entry.path());
    let file =
        file.into_iter().find(|path| path.to_string_lossy().ends_with("bundle.second.bundle")).unwrap();
    std::fs::write(&file, b"evil").unwrap();
    let refusal = client.refusal(&server.url(), fixture.now);
    assert!(matches!(&refusal, Rejection::Tampered { .. }), "{refusal}");
    std::fs::write(&file, b"evil that is longer").unwrap();
    assert_eq!(client.refusal(&server.url(), fixture.now).code(), "endless-data");
    std::fs::write(&file, b"").unwrap();
    assert_eq!(client.refusal(&server.url(), fixture.now).code(), "tampered");
}

#[test]
fn malformed_metadata() {
    let (fixture, client, _) = second_publication();
    let server = fixture.serve();
    for text in ["", "{", "[]", "{\"signed\":{},\"signatures\":[]}", "\u{fffd}", &"[".repeat(10_000)] {
        std::fs::write(fixture.metadata("timestamp.json"), text).unwrap();
        assert_eq!(
            client.refusal(&server.url(), fixture.now).code(),
            "malformed",
            "{}",
            &text[..text.len().min(40)]
        );
    }
}

#[test]
fn an_invalid_pinned_root() {
    let fixture = Fixture::new();
    let url = fixture.serve();
    fixture.forge("1.root.json", "forged.json", &[&Key::new(99)], |signed| signed["version"] = 1.into());
    let client = Client::new(std::fs::read(fixture.metadata("forged.json")).unwrap());
    assert_eq!(client.refusal(&url.url(), fixture.now).code(), "pinned-root");
    for text in ["", "{}", "null"] {
        let error = Client::new(text.into()).fetch(&url.url(), fixture.now).unwrap_err();
        assert!(matches!(error, suture_channel::ChannelError::Input { .. }), "{text}: {error}");
    }
}

#[test]
fn a_server_that_is_not_there() {
    let fixture = Fixture::new();
    let missing = crate::fixture::file_url(Path::new("/nonexistent"));
    let error = fixture.client().fetch(&missing, fixture.now).unwrap_err();
    assert!(matches!(error, suture_channel::ChannelError::Unreachable { .. }), "{error}");
}
