//! Embargoed bundles: only recipients can read them, and the public learns little.

use std::os::unix::fs::PermissionsExt as _;

use age::secrecy::ExposeSecret as _;
use jiff::{SignedDuration, Timestamp};
use suture_channel::{
    ChannelError, Embargo, Identities, Recipients, Rejection, add_bundle, remove, reveal, show,
};

use crate::fixture::{BUNDLE, Fixture, STATEMENTS, tree};

const SECRET: &[u8] = b"heap overflow in parseHeader, CVE-2026-12345";
const NAME: &str = "cve-2026-12345.bundle";

fn identity() -> (String, Identities) {
    #[expect(deprecated, reason = "these are the keys that operators have")]
    let identity = age::x25519::Identity::generate();
    let mut identities = Identities::default();
    identities.add(identity.to_string().expose_secret().as_bytes(), "test", None).unwrap();
    (identity.to_public().to_string(), identities)
}

/// A channel with a bundle under embargo for a day, and the recipient's identity.
fn sealed() -> (Fixture, Identities, Timestamp) {
    let fixture = Fixture::new();
    let (recipient, identities) = identity();
    let until = fixture.now + SignedDuration::from_mins(24 * 60 + 17);
    let recipients = Recipients::parse(&recipient).unwrap();
    let embargo = Embargo { until, recipients: &recipients, early: false };
    add_bundle(&fixture.dir, NAME, SECRET, Some(STATEMENTS), Some(&embargo)).unwrap();
    fixture.publish();
    (fixture, identities, until)
}

#[test]
fn only_an_opaque_name_and_a_size_class_are_public() {
    let (fixture, _, _) = sealed();
    let mut opaque = None;
    for (path, content) in tree(&fixture.dir.public()) {
        let seen = [path.to_string_lossy().as_bytes(), &content].concat();
        for word in [&b"2026-12345"[..], b"parseHeader, CVE", b"00:17:00", NAME.as_bytes()] {
            assert!(!seen.windows(word.len()).any(|window| window == word), "{}", path.display());
        }
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        opaque = opaque.or(name.split_once(".sealed.").map(|(_, opaque)| opaque.to_owned()));
    }
    let opaque = opaque.unwrap();
    let patches = std::fs::read_to_string(fixture.metadata("2.patches.json")).unwrap();
    let patches: serde_json::Value = serde_json::from_str(&patches).unwrap();
    let custom = &patches["signed"]["targets"][format!("sealed.{opaque}")]["custom"];
    assert_eq!(*custom, serde_json::json!({"size_class": "64 KiB"}));
    // Sealing the same bundle again gives another name and ciphertext.
    let (again, _, _) = sealed();
    assert_ne!(show(&again.dir, again.now).unwrap().sealed[0].opaque, opaque);
}

#[test]
fn lengths_do_not_tell_bundles_apart() {
    let fixture = Fixture::new();
    let (recipient, _) = identity();
    let recipients = Recipients::parse(&recipient).unwrap();
    let embargo = Embargo { until: fixture.now, recipients: &recipients, early: false };
    for (name, length) in [("a", 1), ("b", 30_000), ("c", 60_000)] {
        add_bundle(&fixture.dir, name, &vec![7; length], None, Some(&embargo)).unwrap();
    }
    fixture.publish();
    let lengths = show(&fixture.dir, fixture.now)
        .unwrap()
        .targets
        .into_iter()
        .filter(|t| t.name.starts_with("sealed."));
    let lengths: Vec<u64> = lengths.map(|target| target.published.unwrap().0).collect();
    // Their order is that of random names, and age adds some bytes of its own, at random.
    assert_eq!(lengths.len(), 3);
    assert!(lengths.iter().all(|length| (65_536..66_560).contains(length)), "{lengths:?}");
}

#[test]
fn recipients_read_it_and_others_see_that_there_is_something() {
    let (fixture, identities, _) = sealed();
    let server = fixture.serve();
    let mut client = fixture.client();
    for others in [Identities::default(), identity().1] {
        client.identities = others;
        let delivery = client.fetch(&server.url(), fixture.now).unwrap();
        assert_eq!(delivery.not_for_us.len(), 1);
        assert_eq!(delivery.not_for_us[0].size_class, "64 KiB");
        assert!(!client.out().join("bundles").join(NAME).exists());
    }
    client.identities = identities;
    let delivery = client.fetch(&server.url(), fixture.now).unwrap();
    assert_eq!(client.read(&format!("bundles/{NAME}")), SECRET);
    assert_eq!(client.read(&format!("bundles/{NAME}.intoto.jsonl")), STATEMENTS);
    assert_eq!(delivery.not_for_us, [] as [suture_channel::UndecryptableBundle; 0]);
    assert_eq!(std::fs::metadata(client.out()).unwrap().permissions().mode() & 0o077, 0);
}

#[test]
fn it_is_revealed_when_its_time_has_come() {
    let (mut fixture, _, until) = sealed();
    let error = reveal(&fixture.dir, NAME, false, fixture.now).unwrap_err();
    assert!(matches!(error, ChannelError::Refused(Rejection::Embargoed { .. })), "{error}");
    fixture.wait(25);
    assert!(fixture.now > until && show(&fixture.dir, fixture.now).unwrap().sealed[0].due);
    let revealed = reveal(&fixture.dir, NAME, false, fixture.now).unwrap();
    assert_eq!(revealed.names, [format!("bundle.{NAME}"), format!("bundle.{NAME}.intoto.jsonl")]);
    let publication = fixture.publish();
    assert_eq!(publication.removed, [format!("sealed.{}", revealed.opaque)]);
    let client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read(&format!("bundles/{NAME}")), SECRET);
    assert_eq!(show(&fixture.dir, fixture.now).unwrap().sealed, [] as [suture_channel::SealedView; 0]);
    assert!(matches!(reveal(&fixture.dir, NAME, false, fixture.now), Err(ChannelError::Input { .. })));
}

#[test]
fn it_can_become_known_early() {
    let (fixture, _, _) = sealed();
    let opaque = show(&fixture.dir, fixture.now).unwrap().sealed[0].opaque.clone();
    reveal(&fixture.dir, &opaque, true, fixture.now).unwrap();
    assert!(fixture.publish().added.contains(&format!("bundle.{NAME}")));
}

#[test]
fn a_public_bundle_can_not_be_embargoed() {
    let fixture = Fixture::new();
    let recipients = Recipients::parse(&identity().0).unwrap();
    let embargo = Embargo { until: fixture.now, recipients: &recipients, early: false };
    // By its name, by its bytes, and by what was once served.
    for (name, content, words) in [
        ("demo.bundle", &b"x"[..], "another bundle of that name is public"),
        ("demo.bundle", BUNDLE, "it is public, as `demo.bundle`"),
        ("other.bundle", BUNDLE, "it is public, as `demo.bundle`"),
    ] {
        let error = add_bundle(&fixture.dir, name, content, None, Some(&embargo)).unwrap_err();
        assert!(matches!(error, ChannelError::Input { .. }) && error.to_string().contains(words), "{error}");
    }
    remove(&fixture.dir, "demo.bundle", false).unwrap();
    fixture.publish();
    let error = add_bundle(&fixture.dir, "other.bundle", BUNDLE, None, Some(&embargo)).unwrap_err();
    assert!(error.to_string().contains("it is public"), "{error}");
}

/// A bundle that was staged in the clear but never published can still be encrypted.
#[test]
fn a_staged_bundle_can_be_embargoed() {
    let fixture = Fixture::new();
    add_bundle(&fixture.dir, NAME, SECRET, Some(STATEMENTS), None).unwrap();
    let (recipient, identities) = identity();
    let recipients = Recipients::parse(&recipient).unwrap();
    let embargo =
        Embargo { until: fixture.now + SignedDuration::from_hours(1), recipients: &recipients, early: false };
    let added = add_bundle(&fixture.dir, NAME, SECRET, None, Some(&embargo)).unwrap();
    assert_eq!(added.replaced, [format!("bundle.{NAME}"), format!("bundle.{NAME}.intoto.jsonl")]);
    fixture.publish();
    let is_told = |path: &std::path::PathBuf| path.to_string_lossy().contains(NAME);
    assert!(!tree(&fixture.dir.public()).keys().any(is_told));
    let mut client = fixture.client();
    client.identities = identities;
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read(&format!("bundles/{NAME}")), SECRET);
}

#[test]
fn other_recipients_replace_the_first_ones() {
    let (fixture, first, until) = sealed();
    let (recipient, second) = identity();
    let recipients = Recipients::parse(&recipient).unwrap();
    let added = add_bundle(
        &fixture.dir,
        NAME,
        SECRET,
        None,
        Some(&Embargo { until, recipients: &recipients, early: false }),
    )
    .unwrap();
    assert_eq!(added.replaced.len(), 1);
    fixture.publish();
    let mut client = fixture.client();
    client.identities = first;
    assert_eq!(client.fetch(&fixture.serve().url(), fixture.now).unwrap().not_for_us.len(), 1);
    client.identities = second;
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read(&format!("bundles/{NAME}")), SECRET);
}
