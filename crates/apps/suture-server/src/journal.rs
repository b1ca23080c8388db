//! The audit log of a fleet in memory: its entries, their Merkle tree, and their lines for people.

use jiff::Timestamp;
use suture_audit_log::{
    Checkpoint, EXPORT_HEADER, Entry, Frontier, Hash, SignedCheckpoint, Signer, Time, write_checkpoint,
    write_entry,
};
use suture_fleet_api::record::Record;
use suture_fleet_api::view::LogLine;

const PAGE: usize = 500;

#[derive(Default)]
pub(crate) struct Journal {
    pub(crate) entries: Vec<Vec<u8>>,
    lines: Vec<LogLine>,
    tree: Frontier,
    last: Option<Time>,
}

fn timestamp(time: Time) -> Timestamp {
    Timestamp::from_millisecond(time.unix_ms()).expect("the log has no other times")
}

impl Journal {
    pub(crate) fn size(&self) -> u64 {
        self.tree.size()
    }

    fn push(&mut self, bytes: Vec<u8>, when: Time, record: &Record) {
        self.lines.extend(record.line(self.size(), timestamp(when)));
        self.tree.push(Hash::of_leaf(&bytes), |_, _| {});
        self.entries.push(bytes);
        self.last = Some(when);
    }

    /// Takes a stored entry.
    pub(crate) fn load(&mut self, bytes: Vec<u8>) -> Result<(Timestamp, Record), String> {
        let entry = Entry::parse(&bytes).map_err(|error| error.to_string())?;
        let record = Record::of(&entry).map_err(|error| error.to_string())?.ok_or("it is not of a fleet")?;
        self.push(bytes, entry.when, &record);
        Ok((timestamp(entry.when), record))
    }

    /// Takes a new record. While the clock is behind the log, entries have the time of the last one.
    pub(crate) fn add(&mut self, now: Timestamp, record: &Record) -> Result<(), String> {
        let now = Time::from_unix_ms(now.as_millisecond()).map_err(|error| error.to_string())?;
        let when = self.last.map_or(now, |last| last.max(now));
        self.push(record.draft().at(when).encode().map_err(|error| error.to_string())?, when, record);
        Ok(())
    }

    /// Ed25519 gives the same signature each time, so this also checks a stored checkpoint.
    pub(crate) fn checkpoint(&self, key: &impl Signer) -> Result<SignedCheckpoint, String> {
        let checkpoint =
            Checkpoint { origin: key.name().to_owned(), size: self.size(), root: self.tree.root() };
        checkpoint.sign(key).map_err(|error| error.to_string())
    }

    pub(crate) fn lines_from(&self, index: u64) -> &[LogLine] {
        &self.lines[self.lines.partition_point(|line| line.index < index)..]
    }

    /// The first lines from an index on, or else the last.
    pub(crate) fn page(&self, rollout: Option<&str>, from: Option<u64>) -> Vec<LogLine> {
        let lines = self.lines_from(from.unwrap_or(0)).iter();
        let lines = lines.filter(|line| rollout.is_none() || line.rollout.as_deref() == rollout);
        if from.is_some() {
            return lines.take(PAGE).cloned().collect();
        }
        let mut last: Vec<_> = lines.rev().take(PAGE).cloned().collect();
        last.reverse();
        last
    }

    pub(crate) fn export(&self, key: &impl Signer) -> Result<Vec<u8>, String> {
        let mut bytes = format!("{EXPORT_HEADER}\n").into_bytes();
        for (entry, index) in self.entries.iter().zip(0..) {
            write_entry(index, Hash::of_leaf(entry), entry, &mut bytes);
        }
        bytes.extend(write_checkpoint(&self.checkpoint(key)?).into_bytes());
        Ok(bytes)
    }
}
