//! Published content reaches the client unchanged.

use suture_channel::limits::Limits;
use suture_channel::{
    ChannelError, Rejection, Role, Rotation, Scope, add_bundle, add_policy, plan, publish, rotate, show,
};

use crate::fixture::{BUNDLE, Fixture, OTHER_RULES, RULES, STATEMENTS, file_url};

#[test]
fn published_files_are_fetched() {
    let fixture = Fixture::new();
    let (server, client) = (fixture.serve(), fixture.client());
    let delivery = client.fetch(&server.url(), fixture.now).unwrap();
    assert_eq!(client.read("bundles/demo.bundle"), BUNDLE);
    assert_eq!(client.read("bundles/demo.bundle.intoto.jsonl"), STATEMENTS);
    assert_eq!(client.read("trust/root.toml"), crate::fixture::ROOT.as_bytes());
    assert_eq!(client.read("trust/policy/1-rules.cedar"), RULES.as_bytes());
    assert_eq!(delivery.files.len(), 4);
    assert!(delivery.versions.values().all(|version| *version == 1), "{:?}", delivery.versions);
    assert_eq!(delivery.good_until.to_string(), "2026-01-02T00:00:00Z");
    // And again: nothing is new, nothing is refused.
    assert_eq!(client.fetch(&server.url(), fixture.now).unwrap(), delivery);
    assert_eq!(client.fetch(&file_url(&fixture.dir.public()), fixture.now).unwrap(), delivery);
}

#[test]
fn only_what_has_changed_is_signed_anew() {
    let mut fixture = Fixture::new();
    let client = fixture.client();
    fixture.wait(1);
    add_bundle(&fixture.dir, "demo.bundle", b"better", None, None).unwrap();
    add_bundle(&fixture.dir, "second.bundle", b"more", None, None).unwrap();
    // The patch team has no need of the policy's key.
    let signers = fixture.signers(&[Role::Patches, Role::Snapshot, Role::Timestamp]);
    let publication = publish(&fixture.dir, Scope::Content, &signers, fixture.now).unwrap();
    assert_eq!(publication.added, ["bundle.demo.bundle", "bundle.second.bundle"]);
    assert_eq!(publication.removed, ["bundle.demo.bundle.intoto.jsonl"], "they were about another bundle");
    let versions: Vec<u64> = publication.roles.values().map(|(version, _)| *version).collect();
    assert_eq!(versions, [1, 1, 2, 2, 2], "root, targets, snapshot, timestamp, patches");
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read("bundles/demo.bundle"), b"better");
    assert!(!client.out().join("bundles/demo.bundle.intoto.jsonl").exists());

    add_policy(&fixture.dir, &fixture.policy(OTHER_RULES)).unwrap();
    let error = plan(&fixture.dir, Scope::Content, &signers, fixture.now).unwrap_err();
    assert!(matches!(
        error,
        ChannelError::Refused(Rejection::KeysMissing { role: Role::Targets, missing: 1, .. })
    ));
}

#[test]
fn a_refresh_needs_no_more_than_the_keys_of_machines() {
    let mut fixture = Fixture::new();
    let (server, client) = (fixture.serve(), fixture.client());
    let machines = fixture.signers(&[Role::Snapshot, Role::Timestamp]).len();
    assert_eq!(machines, 2);
    for day in 0..29 {
        fixture.wait(24);
        let signers = fixture.signers(&[Role::Snapshot, Role::Timestamp]);
        publish(&fixture.dir, Scope::Refresh, &signers, fixture.now).unwrap();
        client.fetch(&server.url(), fixture.now).unwrap_or_else(|error| panic!("day {day}: {error}"));
    }
    fixture.wait(24);
    let signers = fixture.signers(&[Role::Snapshot, Role::Timestamp]);
    let error = publish(&fixture.dir, Scope::Refresh, &signers, fixture.now).unwrap_err();
    assert!(error.to_string().contains("patches"), "{error}");
}

/// Nodes would refuse anything under an expired root.
#[test]
fn nothing_is_signed_under_a_root_that_has_expired() {
    let mut fixture = Fixture::new();
    fixture.wait(365 * 24);
    for scope in [Scope::Refresh, Scope::Content] {
        let error = publish(&fixture.dir, scope, &fixture.signers(&Role::ALL), fixture.now).unwrap_err();
        let ChannelError::Input { what, help, .. } = &error else { panic!("{error}") };
        assert!(what.contains("root") && help.contains("channel rotate --renew"), "{error}: {help}");
    }
    let rotation = Rotation { renew: true, ..Rotation::default() };
    rotate(&fixture.dir, &rotation, &fixture.signers(&[Role::Root]), fixture.now).unwrap();
    fixture.publish();
    fixture.client().fetch(&fixture.serve().url(), fixture.now).unwrap();
}

#[test]
fn expiring_metadata_is_renewed_if_its_keys_are_given() {
    let mut fixture = Fixture::new();
    fixture.wait(20 * 24);
    let machines = fixture.signers(&[Role::Snapshot, Role::Timestamp]);
    assert_eq!(
        publish(&fixture.dir, Scope::Content, &machines, fixture.now).unwrap().roles[&Role::Patches].0,
        1
    );
    let publication = fixture.publish();
    assert_eq!((publication.roles[&Role::Patches].0, publication.roles[&Role::Targets].0), (2, 1));
}

#[test]
fn limits_come_before_downloads() {
    let fixture = Fixture::new();
    let url = file_url(&fixture.dir.public());
    let mut client = fixture.client();
    let limits = Limits::default();
    for lowered in [
        Limits { files_max: 3, ..limits },
        Limits { file_len_max: 21, ..limits },
        Limits { fetch_len_max: 40, ..limits },
    ] {
        client.limits = lowered;
        assert_eq!(client.refusal(&url, fixture.now).code(), "too-much", "{lowered:?}");
    }
}

#[test]
fn a_directory_of_others_is_left_alone() {
    let fixture = Fixture::new();
    let client = fixture.client();
    std::fs::create_dir_all(client.out()).unwrap();
    std::fs::write(client.out().join("thesis.txt"), "years of work").unwrap();
    let error = client.fetch(&file_url(&fixture.dir.public()), fixture.now).unwrap_err();
    assert!(matches!(error, ChannelError::Input { .. }), "{error}");
    assert_eq!(client.read("thesis.txt"), b"years of work");
}

#[test]
fn the_overview_shows_published_and_staged_files() {
    let mut fixture = Fixture::new();
    add_bundle(&fixture.dir, "second.bundle", b"more", None, None).unwrap();
    fixture.wait(48);
    let overview = show(&fixture.dir, fixture.now).unwrap();
    let expired: Vec<Role> =
        overview.roles.iter().filter(|role| role.expired).map(|role| role.role).collect();
    assert_eq!(expired, [Role::Timestamp]);
    let new: Vec<&str> = overview
        .targets
        .iter()
        .filter(|target| target.published.is_none())
        .map(|target| target.name.as_str())
        .collect();
    assert_eq!(new, ["bundle.second.bundle"]);
    assert_eq!((overview.roles[0].threshold, overview.roles[0].keys.len()), (2, 3));
}

#[test]
fn invalid_policies_and_bundles_are_refused() {
    let fixture = Fixture::new();
    let policy = fixture.policy(RULES);
    std::fs::write(policy.join("run.sh"), "rm").unwrap();
    assert!(add_policy(&fixture.dir, &policy).unwrap_err().to_string().contains("run.sh"));
    std::fs::remove_file(policy.join("run.sh")).unwrap();
    std::fs::remove_file(policy.join("root.toml")).unwrap();
    assert!(add_policy(&fixture.dir, &policy).unwrap_err().to_string().contains("root.toml"));
    for name in ["", "a/b", "../x", "x y", "x.intoto.jsonl"] {
        assert!(
            matches!(add_bundle(&fixture.dir, name, b"", None, None), Err(ChannelError::Input { .. })),
            "{name}"
        );
    }
}
