//! Key rotation, signed by several people in turn and transparent to clients.

use suture_channel::{
    ChannelDir, ChannelError, Rejection, Role, RoleSigner, Rotation, Scope, plan, publish, rotate,
};

use crate::fixture::{Fixture, Key, copy, file_url, public, tree};

/// Rotates the keys of these roles. All old and new keys sign the pending root.
fn replace(fixture: &mut Fixture, roles: &[(Role, Vec<Key>, u64)]) -> Vec<Key> {
    let keys = roles.iter().map(|(role, keys, threshold)| (*role, public(*role, keys, *threshold))).collect();
    let rotation = Rotation { keys, renew: false };
    let mut all = fixture.keys[&Role::Root].clone();
    all.extend(roles.iter().flat_map(|(_, keys, _)| keys.clone()));
    let signers: Vec<&dyn RoleSigner> = all.iter().map(|key| -> &dyn RoleSigner { key }).collect();
    let state = rotate(&fixture.dir, &rotation, &signers, fixture.now).unwrap();
    assert!(state.is_complete(), "{state:?}");
    let mut old = Vec::new();
    for (role, keys, _) in roles {
        old.extend(fixture.keys.insert(*role, keys.clone()).unwrap());
    }
    old
}

#[test]
fn clients_follow_root_from_the_one_that_they_have_pinned() {
    let mut fixture = Fixture::new();
    let (server, client) = (fixture.serve(), fixture.client());
    client.fetch(&server.url(), fixture.now).unwrap();
    for round in 0..4_u8 {
        let base = 50 + 10 * round;
        replace(
            &mut fixture,
            &[
                (Role::Root, vec![Key::new(base), Key::new(base + 1)], 2),
                (Role::Targets, vec![Key::new(base + 2)], 1),
                (Role::Snapshot, vec![Key::new(base + 3)], 1),
                (Role::Timestamp, vec![Key::new(base + 4)], 1),
                (Role::Patches, vec![Key::new(base + 5)], 1),
            ],
        );
        let publication = fixture.publish();
        assert_eq!(publication.roles[&Role::Root].0, u64::from(round) + 2);
        // One client has seen the previous root, and one knows only the first.
        client.fetch(&server.url(), fixture.now).unwrap();
        fixture.client().fetch(&server.url(), fixture.now).unwrap();
    }
}

#[test]
fn a_key_that_was_taken_away_signs_nothing() {
    let mut fixture = Fixture::new();
    let (server, client) = (fixture.serve(), fixture.client());
    client.fetch(&server.url(), fixture.now).unwrap();
    let before = fixture.copy("before");
    let old = replace(&mut fixture, &[(Role::Timestamp, vec![Key::new(50)], 1)]);
    fixture.publish();
    client.fetch(&server.url(), fixture.now).unwrap();
    fixture.forge("timestamp.json", "timestamp.json", &[&old[0]], |signed| signed["version"] = 7.into());
    let refusal = client.refusal(&server.url(), fixture.now);
    assert_eq!(refusal, Rejection::Threshold { role: "timestamp".into(), valid: 0, threshold: 1 });
    // Nor does hiding the new root bring the old key back.
    let refusal = client.refusal(&file_url(&before), fixture.now);
    assert_eq!(refusal, Rejection::Threshold { role: "timestamp".into(), valid: 0, threshold: 1 });
}

#[test]
fn a_newer_root_is_remembered_even_if_the_rest_is_refused() {
    let mut fixture = Fixture::new();
    let client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    let before = fixture.copy("before");
    replace(&mut fixture, &[(Role::Timestamp, vec![Key::new(50)], 1)]);
    fixture.publish();
    std::fs::write(fixture.metadata("timestamp.json"), "{}").unwrap();
    assert_eq!(client.refusal(&fixture.serve().url(), fixture.now).code(), "malformed");
    // The channel from before the rotation, which its old key has signed.
    assert_eq!(client.refusal(&file_url(&before), fixture.now).code(), "threshold");
}

#[test]
fn an_older_root_is_refused_with_another_pinned_one_too() {
    let mut fixture = Fixture::new();
    let mut client = fixture.client();
    let before = fixture.copy("before");
    for byte in [50, 60] {
        replace(&mut fixture, &[(Role::Targets, vec![Key::new(byte)], 1)]);
        fixture.publish();
    }
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    client.pin(std::fs::read(fixture.metadata("2.root.json")).unwrap());
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    client.pin(std::fs::read(fixture.metadata("1.root.json")).unwrap());
    let old = crate::server::Server::start(before, None);
    assert_eq!(client.refusal(&old.url(), fixture.now).code(), "rollback");
}

#[test]
fn several_people_sign_one_after_the_other() {
    let fixture = Fixture::new();
    let new = [Key::new(50), Key::new(51)];
    let keys = [(Role::Root, public(Role::Root, &new, 2))].into();
    let state = rotate(&fixture.dir, &Rotation { keys, renew: false }, &[&new[0]], fixture.now).unwrap();
    assert_eq!((state.version, state.missing[0].0, state.missing[1].0), (2, 1, 2));
    let old = &fixture.keys[&Role::Root];
    for (signer, missing) in [(&old[0], 1), (&new[1], 0), (&old[0], 0)] {
        let state = rotate(&fixture.dir, &Rotation::default(), &[signer], fixture.now).unwrap();
        assert_eq!(state.missing[0].0, missing.min(1), "{state:?}");
        assert!(!state.is_complete());
    }
    let all = fixture.signers(&Role::ALL);
    let error = plan(&fixture.dir, Scope::Content, &all, fixture.now).unwrap_err();
    assert!(
        matches!(error, ChannelError::Refused(Rejection::KeysMissing { role: Role::Root, missing: 1, .. })),
        "{error}"
    );
    assert!(rotate(&fixture.dir, &Rotation::default(), &[&old[2]], fixture.now).unwrap().is_complete());
    publish(&fixture.dir, Scope::Content, &all, fixture.now).unwrap();
    fixture.client().fetch(&fixture.serve().url(), fixture.now).unwrap();
    let error = rotate(&fixture.dir, &Rotation::default(), &[&old[2]], fixture.now).unwrap_err();
    assert!(matches!(error, ChannelError::Input { .. }), "{error}");
}

#[test]
fn root_is_renewed_before_it_expires() {
    let mut fixture = Fixture::new();
    fixture.wait(300 * 24);
    let signers = fixture.signers(&[Role::Root]);
    rotate(&fixture.dir, &Rotation { renew: true, ..Rotation::default() }, &signers, fixture.now).unwrap();
    let expires = fixture.publish().roles[&Role::Root].1;
    assert!(expires > fixture.now + jiff::SignedDuration::from_hours(364 * 24));
}

/// A client can fetch after every single write of a rotation, if the old keys sign too.
#[test]
fn no_client_is_refused_while_keys_change() {
    let mut fixture = Fixture::new();
    let first = fixture.copy("first");
    let mut signers: Vec<Key> = fixture.keys.values().flatten().cloned().collect();
    replace(
        &mut fixture,
        &[
            (Role::Timestamp, vec![Key::new(50)], 1),
            (Role::Snapshot, vec![Key::new(51)], 1),
            (Role::Targets, vec![Key::new(52)], 1),
        ],
    );
    signers.extend(fixture.keys.values().flatten().cloned());
    let signers: Vec<&dyn RoleSigner> = signers.iter().map(|key| -> &dyn RoleSigner { key }).collect();
    let plan = plan(&fixture.dir, Scope::Content, &signers, fixture.now).unwrap();
    let client = fixture.client();
    for write in &plan.writes {
        client.fetch(&file_url(&fixture.dir.public()), fixture.now).unwrap();
        write.carry_out().unwrap();
    }
    assert_eq!(client.fetch(&file_url(&fixture.dir.public()), fixture.now).unwrap().versions["root"], 2);
    assert_ne!(tree(&first).len(), tree(&fixture.dir.public()).len());
    // The leftovers don't disturb the next publication.
    fixture.publish();
    client.fetch(&file_url(&fixture.dir.public()), fixture.now).unwrap();
    let elsewhere = fixture.scratch.path().join("elsewhere");
    copy(&fixture.dir.public(), &elsewhere.join("public"));
    assert!(plan_in(&elsewhere).is_err(), "what is public is not enough to publish");
}

fn plan_in(directory: &std::path::Path) -> Result<(), ChannelError> {
    plan(&ChannelDir::new(directory), Scope::Content, &[], "2026-01-01T00:00:00Z".parse().unwrap()).map(drop)
}
