//! Interrupted publications and fetches, and files that are damaged in transit.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use proptest::prelude::*;
use suture_channel::{
    ChannelError, Delivery, Publication, Role, Rotation, Scope, add_bundle, add_policy, plan, publish_if,
    remove, rotate,
};

use crate::fixture::{BUNDLE, Fixture, Key, OTHER_RULES, copy, file_url, public, tree};

/// Killed after any write: clients see the old channel or the new one, and the next publication
/// goes through.
#[test]
fn a_publication_that_is_cut_short_leaves_the_old_channel() {
    let count = {
        let fixture = changed();
        plan(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now).unwrap().writes.len()
    };
    assert!(count >= 6, "{count} writes");
    for done in 0..=count {
        let fixture = changed();
        let client = fixture.client();
        let plan = plan(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now).unwrap();
        plan.writes.iter().take(done).for_each(|write| write.carry_out().unwrap());
        let url = file_url(&fixture.dir.public());
        client.fetch(&url, fixture.now).unwrap();
        let (bundle, rules) = (client.read("bundles/demo.bundle"), client.read("trust/policy/1-rules.cedar"));
        let is_new = done == count;
        assert_eq!(bundle == b"better", is_new, "{done} of {count}");
        assert_eq!(rules == OTHER_RULES.as_bytes(), is_new, "{done} of {count}");
        fixture.publish();
        client.fetch(&url, fixture.now).unwrap();
        assert_eq!(client.read("bundles/demo.bundle"), b"better");
    }
}

fn changed() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.wait(1);
    add_bundle(&fixture.dir, "demo.bundle", b"better", None, None).unwrap();
    add_policy(&fixture.dir, &fixture.policy(OTHER_RULES)).unwrap();
    fixture
}

#[test]
fn content_changed_after_signing_is_not_published() {
    let fixture = changed();
    let plan = plan(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now).unwrap();
    let content = fixture.scratch.path().join("channel/content/bundle.demo.bundle");
    std::fs::write(content, "something else").unwrap();
    let outcome: Result<Vec<()>, _> = plan.writes.iter().map(suture_channel::Write::carry_out).collect();
    assert!(matches!(outcome, Err(ChannelError::Input { .. })));
    fixture.client().fetch(&file_url(&fixture.dir.public()), fixture.now).unwrap();
}

/// The approval callback sees only signed content, even if a file is swapped briefly.
#[test]
fn approval_sees_only_signed_content() {
    let fixture = changed();
    let content = fixture.scratch.path().join("channel/content/bundle.demo.bundle");
    let published =
        publish_if(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now, |news| {
            let signed = std::fs::read(&content).unwrap();
            assert_eq!(news.content("bundle.demo.bundle").unwrap(), signed);
            assert_eq!(news.content("policy.1-rules.cedar").unwrap(), OTHER_RULES.as_bytes());
            std::fs::write(&content, "harmless").unwrap();
            let shown = news.content("bundle.demo.bundle");
            let listed = news.bundles()?.collect::<Result<Vec<_>, _>>();
            std::fs::write(&content, signed).unwrap();
            // Statements that are not listed are not there either.
            let statements = content.with_file_name("bundle.demo.bundle.intoto.jsonl");
            std::fs::write(&statements, "harmless").unwrap();
            let stated = news.bundles()?.collect::<Result<Vec<_>, _>>();
            std::fs::remove_file(statements).unwrap();
            for refused in [shown.map(drop), listed.map(drop), stated.map(drop)] {
                assert!(
                    matches!(&refused, Err(error) if error.to_string().contains("has changed")),
                    "{refused:?}"
                );
            }
            Ok::<(), ChannelError>(())
        });
    published.unwrap();
}

/// A publication that is stopped by `in_the_way` when it is signed.
fn stopped(fixture: &Fixture, in_the_way: impl FnOnce()) -> Result<Publication, ChannelError> {
    publish_if(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now, |_| {
        in_the_way();
        Ok(())
    })
}

/// The files of a failed publication aren't served, and its versions aren't reused.
#[test]
fn a_publication_that_fails_takes_back_what_it_has_written() {
    let fixture = changed();
    let public = fixture.dir.public();
    let before = tree(&public);
    let snapshot = fixture.metadata("2.snapshot.json");
    let failed = stopped(&fixture, || std::fs::create_dir_all(snapshot.join("in-the-way")).unwrap());
    assert!(matches!(failed, Err(ChannelError::Failed { .. })), "{failed:?}");
    std::fs::remove_dir_all(&snapshot).unwrap();
    let after: BTreeMap<_, _> =
        tree(&public).into_iter().filter(|(_, content)| !content.is_empty()).collect();
    assert_eq!(after, before);
    assert_eq!(std::fs::read(fixture.metadata("2.patches.json")).unwrap(), b"", "its version is taken");
    let removed = remove(&fixture.dir, "demo.bundle", false).unwrap();
    assert!(removed.files.iter().all(|file| !file.is_served), "{removed:?}");
    add_bundle(&fixture.dir, "demo.bundle", b"better", None, None).unwrap();
    assert_eq!(fixture.publish().roles[&Role::Patches].0, 3);
    let client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read("bundles/demo.bundle"), b"better");
}

/// The next command cleans up after a killed publication. Files that were public stay.
#[test]
fn the_next_command_cleans_up_after_a_killed_one() {
    let fixture = changed();
    let channel = fixture.scratch.path().join("channel");
    let (old, file) = (tree(&fixture.dir.public()), channel.join("pending/publication.json"));
    let plan = plan(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now).unwrap();
    let failed = stopped(&fixture, || std::fs::create_dir_all(file.join("in-the-way")).unwrap());
    assert!(failed.is_err(), "what can't be noted is not begun");
    assert_eq!(tree(&fixture.dir.public()), old);
    std::fs::remove_dir_all(&file).unwrap();
    let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
    let noted = |part: &str| -> Vec<String> {
        let files = plan.writes.iter().filter(|write| !write.path.ends_with("timestamp.json"));
        let files = files.filter(|write| write.path.parent().unwrap().ends_with(part));
        files.map(|write| name(&write.path)).collect()
    };
    let note = serde_json::json!({"schema": 1, "metadata": noted("metadata"), "targets": noted("targets")});
    std::fs::write(&file, note.to_string()).unwrap();
    for write in plan.writes.iter().take(plan.writes.len() - 1) {
        write.carry_out().unwrap();
    }
    for directory in ["", "content", "pending", "public/metadata", "public/targets"] {
        std::fs::write(channel.join(directory).join(".new-abcdef"), "half of a fi").unwrap();
    }
    remove(&fixture.dir, "demo.bundle", false).unwrap();
    let after: BTreeMap<_, _> =
        tree(&fixture.dir.public()).into_iter().filter(|(_, content)| !content.is_empty()).collect();
    assert_eq!(after, old);
    let left = tree(&channel).into_keys().filter(|path| name(path).starts_with(".new-")).count();
    assert_eq!((left, file.exists()), (0, false));
}

/// A failure after the commit leaves the publication public.
#[test]
fn a_failure_after_the_commit_is_a_warning() {
    let fixture = changed();
    // The sweep tries to remove the leftovers of a killed `add`.
    let embargo = fixture.scratch.path().join("channel/embargo/.new-0123456789abcdef0123456789abcdef");
    let published = stopped(&fixture, || std::fs::write(&embargo, "no directory").unwrap()).unwrap();
    assert!(matches!(&published.left[..], [left] if left.contains("0123456789abcdef")), "{published:?}");
    let client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read("bundles/demo.bundle"), b"better");
    std::fs::remove_file(&embargo).unwrap();
    assert_eq!(fixture.publish().left, [] as [String; 0]);
}

/// If the old keys didn't sign the metadata, the new root is written first. It stays after a
/// failure, and the error says so.
#[test]
fn a_root_that_is_public_stays() {
    let mut fixture = changed();
    let keys = vec![Key::new(50)];
    let rotation =
        Rotation { keys: [(Role::Timestamp, public(Role::Timestamp, &keys, 1))].into(), renew: false };
    rotate(&fixture.dir, &rotation, &fixture.signers(&[Role::Root]), fixture.now).unwrap();
    fixture.keys.insert(Role::Timestamp, keys);
    let timestamp = fixture.metadata("timestamp.json");
    let old = std::fs::read(&timestamp).unwrap();
    let failed = stopped(&fixture, || {
        std::fs::remove_file(&timestamp).unwrap();
        std::fs::create_dir_all(timestamp.join("in-the-way")).unwrap();
    });
    assert!(
        matches!(&failed, Err(ChannelError::HalfPublished { root, .. }) if root.ends_with("2.root.json")),
        "{failed:?}"
    );
    std::fs::remove_dir_all(&timestamp).unwrap();
    std::fs::write(&timestamp, old).unwrap();
    assert!(fixture.metadata("2.root.json").exists());
    fixture.publish();
    fixture.client().fetch(&fixture.serve().url(), fixture.now).unwrap();
}

/// A removal reports a formerly published file that is still served.
#[test]
fn removal_reports_files_that_are_still_served() {
    let fixture = Fixture::new();
    remove(&fixture.dir, "demo.bundle", false).unwrap();
    fixture.publish();
    add_bundle(&fixture.dir, "demo.bundle", BUNDLE, None, None).unwrap();
    let removed = remove(&fixture.dir, "demo.bundle", false).unwrap();
    let told: Vec<_> = removed.files.iter().map(|file| (file.is_public, file.is_served)).collect();
    assert_eq!(told, [(false, true)]);
}

/// A channel that nobody changes, and what is fetched from it.
static HONEST: OnceLock<(Fixture, Delivery)> = OnceLock::new();

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Any damage to any public file is refused or makes no difference; nothing panics.
    #[test]
    fn damaged_files(file in any::<prop::sample::Index>(), at in any::<prop::sample::Index>(), byte in any::<u8>(), cut in any::<bool>()) {
        let (fixture, honest) = HONEST.get_or_init(|| {
            let fixture = Fixture::new();
            let honest = fixture.client().fetch(&file_url(&fixture.dir.public()), fixture.now).unwrap();
            (fixture, honest)
        });
        let scratch = tempfile::tempdir().unwrap();
        copy(&fixture.dir.public(), scratch.path());
        let files: Vec<_> = tree(scratch.path()).into_iter().collect();
        let (path, mut content) = files[file.index(files.len())].clone();
        let at = at.index(content.len());
        if cut { content.truncate(at) } else { content[at] = byte }
        std::fs::write(path, content).unwrap();
        match fixture.client().fetch(&file_url(scratch.path()), fixture.now) {
            Ok(delivery) => prop_assert_eq!(&delivery.files, &honest.files),
            Err(ChannelError::Refused(_) | ChannelError::Input { .. }) => {}
            Err(other) => prop_assert!(false, "{other}"),
        }
    }
}
