//! A log that the first server wrote. Every later one must read it.

use suture_audit_log::{Entry, ExportReader, ExportRecord};
use suture_fleet_api::record::Record;
use suture_fleet_api::view::RolloutState;

use crate::world::{assert_snapshot_is_replay, replayed};

#[test]
fn a_stored_log_gives_the_same_fleet_and_the_same_entries() {
    let (mut reader, mut log) =
        (ExportReader::new(&include_bytes!("stored.export")[..]).unwrap(), Vec::new());
    while let Some(ExportRecord::Entry { entry, .. }) = reader.next_record().unwrap() {
        let entry = Entry::parse(&entry).unwrap();
        let record = Record::of(&entry).unwrap().unwrap();
        // Signatures of acts and digests of plans cover this encoding.
        assert_eq!(record.draft().at(entry.when), entry);
        log.push(record);
    }
    (0..=log.len()).for_each(|cut| assert_snapshot_is_replay(&log, cut));
    let view = replayed(&log).view();
    assert_eq!((view.rollouts[0].state, view.rollouts[0].targets), (RolloutState::RolledBack, 4));

    let later = r#"[{"rollout": ["fix", {"event": {"retired": "b"}}]}, {"rollout": ["fix", {"event": {"forgotten": "b"}}]}]"#;
    log.extend(serde_json::from_str::<Vec<Record>>(later).unwrap());
    assert_eq!(replayed(&log).view().rollouts[0].targets, 3);
}

#[test]
fn stored_records_of_instances_are_read() {
    let log: Vec<Record> = serde_json::from_str(
        r#"[{"admitted": {"node": "n", "key": "00"}},
            {"placed": {"node": {"name": "ns/a/main"}, "place": {"host": "n", "pod": "1", "image": "a@sha256:1"}}},
            {"placed": {"node": {"name": "ns/b/main"}, "place": {"host": "n", "pod": "2", "image": "a@sha256:1"}}},
            {"ended": "ns/a/main"}]"#,
    )
    .unwrap();
    assert_eq!(replayed(&log).containers(), ["ns/b/main"]);
}
