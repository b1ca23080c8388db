//! An embargo holds until its disclosure time, even if its bundle is removed or its record is
//! damaged.

use std::fs;

use jiff::{SignedDuration, Timestamp};
use suture_channel::{
    ChannelError, Embargo, Recipients, Rejection, Scope, add_bundle, publish, remove, reveal, show,
};

use crate::fixture::{Fixture, STATEMENTS};

const SECRET: &[u8] = b"heap overflow in parseHeader, CVE-2026-12345";
const NAME: &str = "cve-2026-12345.bundle";
const SOMEBODY: &str = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";

/// Adds a bundle under an embargo of the given number of hours.
fn seal(
    fixture: &Fixture,
    name: &str,
    content: &[u8],
    hours: i64,
    early: bool,
) -> Result<Timestamp, ChannelError> {
    let recipients = Recipients::parse(SOMEBODY).unwrap();
    let until = fixture.now + SignedDuration::from_hours(hours);
    let embargo = Embargo { until, recipients: &recipients, early };
    add_bundle(&fixture.dir, name, content, Some(STATEMENTS), Some(&embargo)).map(|_| until)
}

/// A channel with a bundle under embargo for a day, published, and its opaque name.
fn sealed() -> (Fixture, String) {
    let fixture = Fixture::new();
    seal(&fixture, NAME, SECRET, 24, false).unwrap();
    fixture.publish();
    let opaque = show(&fixture.dir, fixture.now).unwrap().sealed[0].opaque.clone();
    (fixture, opaque)
}

fn refusal<T: std::fmt::Debug>(result: Result<T, ChannelError>) -> Rejection {
    match result {
        Err(ChannelError::Refused(refusal)) => refusal,
        other => panic!("{other:?}"),
    }
}

/// Damages the embargo record with this opaque name.
type Damage = fn(&Fixture, &str);

/// The files of its record.
fn record(fixture: &Fixture, opaque: &str, file: &str) -> std::path::PathBuf {
    fixture.scratch.path().join("channel/embargo").join(opaque).join(file)
}

#[test]
fn a_removed_bundle_stays_embargoed() {
    let (fixture, opaque) = sealed();
    let taken = remove(&fixture.dir, NAME, false).unwrap();
    assert_eq!((taken.held[0].opaque.as_str(), taken.ended.len()), (opaque.as_str(), 0));
    // Check before and after the removal is published.
    for _ in 0..2 {
        for name in [NAME, "harmless.bundle"] {
            let refused = refusal(add_bundle(&fixture.dir, name, SECRET, None, None));
            assert!(matches!(&refused, Rejection::UnderEmbargo { name, .. } if name == NAME), "{refused}");
            assert!(refused.help().contains("suture channel reveal"), "{refused}");
        }
        fixture.publish();
        let shown = show(&fixture.dir, fixture.now).unwrap();
        assert!(shown.sealed.len() == 1 && !shown.sealed[0].in_content, "{:?}", shown.sealed);
        assert!(record(&fixture, &opaque, NAME).exists());
    }
    assert!(matches!(remove(&fixture.dir, NAME, false), Err(ChannelError::Input { .. })));
    assert!(matches!(refusal(reveal(&fixture.dir, NAME, false, fixture.now)), Rejection::Embargoed { .. }));
    assert_eq!(remove(&fixture.dir, NAME, true).unwrap().ended, [opaque]);
    add_bundle(&fixture.dir, NAME, SECRET, None, None).unwrap();
    assert!(fixture.publish().added.contains(&format!("bundle.{NAME}")));
}

/// The same embargo, declared again for bytes that were taken out, replaces the first one.
#[test]
fn a_removed_bundle_can_be_added_under_embargo() {
    let (mut fixture, opaque) = sealed();
    remove(&fixture.dir, NAME, false).unwrap();
    seal(&fixture, "other.bundle", SECRET, 24, false).unwrap();
    fixture.publish();
    let shown = show(&fixture.dir, fixture.now).unwrap().sealed;
    let names: Vec<(&str, bool)> =
        shown.iter().map(|sealed| (sealed.name.as_str(), sealed.in_content)).collect();
    // The name that it had is as secret as before.
    assert!(
        names.len() == 2 && names.contains(&(NAME, false)) && names.contains(&("other.bundle", true)),
        "{names:?}"
    );
    seal(&fixture, NAME, SECRET, 24, false).unwrap();
    fixture.publish();
    let shown = show(&fixture.dir, fixture.now).unwrap().sealed;
    assert!(!shown.iter().any(|sealed| sealed.opaque == opaque), "{shown:?}");
    fixture.wait(25);
    reveal(&fixture.dir, NAME, false, fixture.now).unwrap();
    assert!(fixture.publish().added.contains(&format!("bundle.{NAME}")));
    assert_eq!(show(&fixture.dir, fixture.now).unwrap().sealed, [] as [suture_channel::SealedView; 0]);
}

#[test]
fn an_embargo_is_not_shortened_unasked() {
    let (fixture, _) = sealed();
    for name in [NAME, "other.bundle"] {
        for hours in [23, -1] {
            assert!(matches!(
                refusal(seal(&fixture, name, SECRET, hours, false)),
                Rejection::Shortened { .. }
            ));
        }
    }
    let longer = seal(&fixture, NAME, SECRET, 48, false).unwrap();
    assert_eq!(show(&fixture.dir, fixture.now).unwrap().sealed[0].until, longer);
    let shorter = seal(&fixture, NAME, SECRET, 1, true).unwrap();
    fixture.publish();
    let shown = show(&fixture.dir, fixture.now).unwrap().sealed;
    assert_eq!((shown.len(), shown[0].until), (1, shorter));
}

/// Recipients would get it twice, and refuse both.
#[test]
fn an_encrypted_bundle_is_not_also_added_in_the_clear() {
    let (mut fixture, _) = sealed();
    fixture.wait(25);
    for content in [SECRET, b"a better one"] {
        let refused = refusal(add_bundle(&fixture.dir, NAME, content, None, None));
        assert!(matches!(refused, Rejection::UnderEmbargo { .. }), "{refused}");
    }
    // A manual edit or an interrupted command can leave both.
    let clear = fixture.scratch.path().join("channel/content").join(format!("bundle.{NAME}"));
    fs::write(&clear, SECRET).unwrap();
    let all = suture_channel::Role::ALL;
    let refused = refusal(publish(&fixture.dir, Scope::Content, &fixture.signers(&all), fixture.now));
    assert!(matches!(refused, Rejection::Twice { .. }), "{refused}");
    reveal(&fixture.dir, NAME, false, fixture.now).unwrap();
    fixture.publish();
    assert_eq!(show(&fixture.dir, fixture.now).unwrap().sealed, [] as [suture_channel::SealedView; 0]);
}

/// Another bundle of its name takes its place in the channel, and ends no embargo.
#[test]
fn another_bundle_of_the_name_ends_no_embargo() {
    let (fixture, opaque) = sealed();
    seal(&fixture, NAME, b"a better one", 1, false).unwrap();
    fixture.publish();
    let shown = show(&fixture.dir, fixture.now).unwrap().sealed;
    assert_eq!(
        shown.iter().find(|sealed| sealed.opaque == opaque).map(|sealed| sealed.in_content),
        Some(false)
    );
    assert!(matches!(
        refusal(add_bundle(&fixture.dir, "x.bundle", SECRET, None, None)),
        Rejection::UnderEmbargo { .. }
    ));
    // Revealing the name ends both embargoes.
    reveal(&fixture.dir, NAME, true, fixture.now).unwrap();
    fixture.publish();
    assert_eq!(show(&fixture.dir, fixture.now).unwrap().sealed, [] as [suture_channel::SealedView; 0]);
}

/// A damaged record blocks only the operations that need it. It can be removed by its opaque name
/// with `early`.
#[test]
fn removing_a_damaged_record_needs_early() {
    let damages: [(&str, Damage); 4] = [
        ("can't be read", |fixture, opaque| fs::write(record(fixture, opaque, "record.json"), "{").unwrap()),
        ("is not in `embargo`", |fixture, opaque| {
            fs::remove_file(record(fixture, opaque, "record.json")).unwrap();
        }),
        ("is gone", |fixture, opaque| fs::remove_file(record(fixture, opaque, NAME)).unwrap()),
        ("is not what was put in", |fixture, opaque| fs::write(record(fixture, opaque, NAME), "x").unwrap()),
    ];
    for (words, damage) in damages {
        let (fixture, opaque) = sealed();
        damage(&fixture, &opaque);
        let shown = show(&fixture.dir, fixture.now).unwrap();
        assert_eq!(shown.unknown.len(), 1, "{words}");
        assert!(shown.unknown[0].0 == opaque && shown.unknown[0].1.contains(words), "{:?}", shown.unknown);
        assert!(reveal(&fixture.dir, &opaque, true, fixture.now).is_err());
        // `early` is required only if the disclosure time is unreadable.
        if shown.sealed.is_empty() {
            let refused = refusal(remove(&fixture.dir, &opaque, false));
            assert!(matches!(refused, Rejection::EmbargoUnknown { .. }), "{refused}");
        }
        assert_eq!(remove(&fixture.dir, &opaque, true).unwrap().ended, [opaque]);
        fixture.publish();
        let shown = show(&fixture.dir, fixture.now).unwrap();
        assert!(shown.unknown.is_empty() && shown.sealed.is_empty(), "{words}");
    }
}

#[test]
fn statements_go_with_their_bundle() {
    let fixture = Fixture::new();
    for name in ["demo.bundle.intoto.jsonl", "bundle.demo.bundle.intoto.jsonl"] {
        let refused = remove(&fixture.dir, name, false).unwrap_err();
        assert!(refused.to_string().contains("statements about `demo.bundle`"), "{refused}");
    }
    assert_eq!(remove(&fixture.dir, "demo.bundle", false).unwrap().files.len(), 2);
}
