//! Attacks with stolen keys. A key works only for its role, and a client refuses a rollback even
//! with valid signatures.

use serde_json::json;
use suture_channel::{Rejection, Role, add_bundle};

use crate::fixture::{Client, Fixture, Key, sha256};

/// A channel with two publications, seen by the client.
fn twice() -> (Fixture, Client) {
    let mut fixture = Fixture::new();
    fixture.wait(1);
    add_bundle(&fixture.dir, "second.bundle", b"more", None, None).unwrap();
    fixture.publish();
    let client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    (fixture, client)
}

fn key(fixture: &Fixture, role: Role) -> &Key {
    &fixture.keys[&role][0]
}

/// Publishes a forged `patches.json` as version 3, using the snapshot and timestamp keys.
fn list_anew(fixture: &Fixture, patches_version: u64, listed_as: &str) {
    let listed = fixture.listed(listed_as, patches_version);
    fixture.forge("2.snapshot.json", "3.snapshot.json", &[key(fixture, Role::Snapshot)], |signed| {
        signed["version"] = 3.into();
        signed["meta"]["patches.json"] = listed;
    });
    let listed = fixture.listed("3.snapshot.json", 3);
    fixture.forge("timestamp.json", "timestamp.json", &[key(fixture, Role::Timestamp)], |signed| {
        signed["version"] = 3.into();
        signed["meta"]["snapshot.json"] = listed;
    });
}

#[test]
fn the_key_of_timestamp_can_not_roll_back_the_snapshot() {
    let (fixture, client) = twice();
    let listed = fixture.listed("1.snapshot.json", 1);
    fixture.forge("timestamp.json", "timestamp.json", &[key(&fixture, Role::Timestamp)], |signed| {
        signed["version"] = 3.into();
        signed["meta"]["snapshot.json"] = listed;
    });
    let refusal = client.refusal(&fixture.serve().url(), fixture.now);
    assert_eq!(refusal, Rejection::Rollback { role: "snapshot".into(), offered: 1, known: 2 });
}

#[test]
fn the_keys_of_machines_can_not_roll_back_the_bundles() {
    let (fixture, client) = twice();
    list_anew(&fixture, 1, "1.patches.json");
    let refusal = client.refusal(&fixture.serve().url(), fixture.now);
    assert_eq!(refusal, Rejection::Rollback { role: "patches".into(), offered: 1, known: 2 });
}

#[test]
fn the_keys_of_machines_can_not_mix_versions() {
    let (fixture, client) = twice();
    std::fs::copy(fixture.metadata("1.patches.json"), fixture.metadata("5.patches.json")).unwrap();
    list_anew(&fixture, 5, "5.patches.json");
    let refusal = client.refusal(&fixture.serve().url(), fixture.now);
    assert!(matches!(refusal, Rejection::Mixed { offered: 1, expected: 5, .. }), "{refusal}");
}

#[test]
fn the_keys_of_machines_can_not_drop_a_role() {
    let (fixture, client) = twice();
    fixture.forge("2.snapshot.json", "3.snapshot.json", &[key(&fixture, Role::Snapshot)], |signed| {
        signed["version"] = 3.into();
        signed["meta"].as_object_mut().unwrap().remove("patches.json");
    });
    let listed = fixture.listed("3.snapshot.json", 3);
    fixture.forge("timestamp.json", "timestamp.json", &[key(&fixture, Role::Timestamp)], |signed| {
        signed["version"] = 3.into();
        signed["meta"]["snapshot.json"] = listed;
    });
    for client in [&client, &fixture.client()] {
        assert_eq!(
            client.refusal(&fixture.serve().url(), fixture.now),
            Rejection::RoleDropped { role: "patches".into() }
        );
    }
}

#[test]
fn the_keys_of_machines_can_not_sign_bundles() {
    let (fixture, client) = twice();
    fixture.forge("2.patches.json", "3.patches.json", &[key(&fixture, Role::Snapshot)], |signed| {
        signed["version"] = 3.into();
    });
    list_anew(&fixture, 3, "3.patches.json");
    let refusal = client.refusal(&fixture.serve().url(), fixture.now);
    assert_eq!(refusal, Rejection::Threshold { role: "delegated targets".into(), valid: 0, threshold: 1 });
}

/// Lists a file with the patch team's key, and returns the client's rejection.
fn stolen_patches(name: &str, length: u64) -> Rejection {
    let (fixture, client) = twice();
    let content = b"forbid nothing";
    let digest = sha256(content);
    std::fs::write(fixture.dir.public().join("targets").join(format!("{digest}.policy.root.toml")), content)
        .unwrap();
    fixture.forge("2.patches.json", "3.patches.json", &[key(&fixture, Role::Patches)], |signed| {
        signed["version"] = 3.into();
        signed["targets"][name] = json!({"length": length, "hashes": {"sha256": digest}});
    });
    list_anew(&fixture, 3, "3.patches.json");
    client.refusal(&fixture.serve().url(), fixture.now)
}

#[test]
fn the_key_of_the_patch_team_is_good_for_bundles_and_nothing_else() {
    let refusal = stolen_patches("policy.extra.cedar", 14);
    assert_eq!(refusal, Rejection::OutsidePaths { name: "policy.extra.cedar".into() });
    assert!(refusal.to_string().contains("outside its delegation"), "{refusal}");
}

#[test]
fn a_policy_of_the_patch_team_does_not_count_beside_that_of_targets() {
    // Targets lists the name too and takes precedence over the patch team.
    let (fixture, client) = twice();
    fixture.forge("2.patches.json", "3.patches.json", &[key(&fixture, Role::Patches)], |signed| {
        signed["version"] = 3.into();
        signed["targets"]["policy.root.toml"] = json!({"length": 1, "hashes": {"sha256": sha256(b"x")}});
    });
    list_anew(&fixture, 3, "3.patches.json");
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read("trust/root.toml"), crate::fixture::ROOT.as_bytes());
}

#[test]
fn names_that_lead_out_of_the_directory() {
    for name in ["bundle./../../x", "bundle.a/b", "bundle..hidden", "bundle.-rf", "sealed.readme"] {
        let code = stolen_patches(name, 14);
        assert!(matches!(code.code(), "unsafe-name" | "outside-delegation"), "{name}: {code}");
    }
}

#[test]
fn oversized_files_are_refused() {
    for length in [(1 << 30) + 1, 10 << 30, u64::MAX / 2] {
        let refusal = stolen_patches("bundle.big", length);
        assert!(matches!(refusal, Rejection::LimitExceeded { .. }), "{refusal}");
    }
}
