//! What a leader holds of the audit log: its newest entries, and one hash for each block of the others.
//!
//! A block is a perfect subtree of the log's Merkle tree. So its hash proves entries that are read later.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_audit_log::{Checkpoint, Entry, Frontier, Hash, SignedCheckpoint, Signer, Time};
use suture_fleet_api::record::Record;
use suture_fleet_api::view::LogLine;

/// The entries in a block. It is a power of two.
pub(crate) const BLOCK: u64 = 512;
/// The lines in a page.
pub(crate) const PAGE: usize = 500;
/// Beyond this, stored entries leave the memory. A standby that lacks older ones can't be given them.
const RECENT_BYTES_MAX: usize = 8 << 20;

/// The Merkle tree.
#[derive(Clone, Default)]
struct Tree {
    blocks: Vec<Hash>,
    /// Its leaves are `blocks`.
    closed: Frontier,
    /// The entries after the last block.
    open: Frontier,
}

impl Tree {
    fn size(&self) -> u64 {
        self.closed.size() * BLOCK + self.open.size()
    }

    fn push(&mut self, entry: &[u8]) {
        self.open.push(Hash::of_leaf(entry), |_, _| {});
        if self.open.size() == BLOCK {
            let block = std::mem::take(&mut self.open).root();
            self.push_block(block);
        }
    }

    fn push_block(&mut self, block: Hash) {
        self.closed.push(block, |_, _| {});
        self.blocks.push(block);
    }

    /// In RFC 6962, the incomplete subtree at the right edge is hashed as one more leaf would be.
    fn root(&self) -> Hash {
        let mut all = self.closed.clone();
        if self.open.size() > 0 {
            all.push(self.open.root(), |_, _| {});
        }
        all.root()
    }
}

/// Names a block, and what it must hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Block {
    /// The index of its first entry.
    pub(crate) first: u64,
    root: Hash,
}

impl Block {
    pub(crate) fn holds(&self, entries: &[Vec<u8>]) -> bool {
        let mut tree = Tree::default();
        for entry in entries {
            tree.push(entry);
        }
        tree.blocks == [self.root]
    }
}

/// What a snapshot keeps of a journal that ends with a block.
#[derive(Serialize, Deserialize)]
pub(crate) struct Summary {
    blocks: Vec<String>,
    rollouts: BTreeMap<String, Vec<u64>>,
    last_ms: Option<i64>,
}

#[derive(Default)]
pub(crate) struct Journal {
    tree: Tree,
    /// For each rollout, the index of its last line in each block that has one.
    rollouts: BTreeMap<String, Vec<u64>>,
    last: Option<Time>,
    /// The newest entries, from the beginning of a block on.
    entries: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The lines of those.
    lines: VecDeque<LogLine>,
}

/// The newest entries that the database had confirmed to a leader.
pub(crate) struct Confirmed {
    first: u64,
    entries: Vec<Vec<u8>>,
    /// The root of the log that ends with them.
    root: Hash,
}

fn timestamp(time: Time) -> Timestamp {
    Timestamp::from_millisecond(time.unix_ms()).expect("the log has no other times")
}

fn parse(bytes: &[u8]) -> Result<(Time, Record), String> {
    let entry = Entry::parse(bytes).map_err(|error| error.to_string())?;
    let record = Record::of(&entry).map_err(|error| error.to_string())?.ok_or("it is not of a fleet")?;
    Ok((entry.when, record))
}

/// The line of a stored entry, if it has one.
pub(crate) fn line(index: u64, bytes: &[u8]) -> Option<LogLine> {
    let (when, record) = parse(bytes).ok()?;
    record.line(index, timestamp(when))
}

/// Whether a line belongs to a page.
pub(crate) fn fits(line: &LogLine, rollout: Option<&str>, from: Option<u64>) -> bool {
    line.index >= from.unwrap_or(0) && (rollout.is_none() || line.rollout.as_deref() == rollout)
}

impl Journal {
    pub(crate) fn size(&self) -> u64 {
        self.tree.size()
    }

    pub(crate) fn root(&self) -> Hash {
        self.tree.root()
    }

    /// The index of the first entry in memory.
    pub(crate) fn first(&self) -> u64 {
        self.size() - self.entries.len() as u64
    }

    fn push(&mut self, bytes: Vec<u8>, when: Time, record: &Record) {
        let index = self.size();
        if let Some(line) = record.line(index, timestamp(when)) {
            if let Some(rollout) = &line.rollout {
                let lasts = self.rollouts.entry(rollout.clone()).or_default();
                lasts.pop_if(|last| *last / BLOCK == index / BLOCK);
                lasts.push(index);
            }
            self.lines.push_back(line);
        }
        self.tree.push(&bytes);
        self.bytes += bytes.len();
        self.entries.push_back(bytes);
        self.last = Some(when);
    }

    /// Takes a stored entry.
    pub(crate) fn load(&mut self, bytes: Vec<u8>) -> Result<(Timestamp, Record), String> {
        let (when, record) = parse(&bytes)?;
        self.push(bytes, when, &record);
        Ok((timestamp(when), record))
    }

    /// Takes a new record. While the clock is behind the log, entries have the time of the last one.
    pub(crate) fn add(&mut self, now: Timestamp, record: &Record) -> Result<(), String> {
        let now = Time::from_unix_ms(now.as_millisecond()).map_err(|error| error.to_string())?;
        let when = self.last.map_or(now, |last| last.max(now));
        self.push(record.draft().at(when).encode().map_err(|error| error.to_string())?, when, record);
        Ok(())
    }

    /// Drops the oldest blocks from memory, as far as they are too many. All entries must be stored.
    pub(crate) fn trim(&mut self) {
        while self.bytes > RECENT_BYTES_MAX && self.entries.len() as u64 >= BLOCK {
            self.bytes -= self.entries.drain(..BLOCK as usize).map(|entry| entry.len()).sum::<usize>();
        }
        let first = self.first();
        self.lines.drain(..self.lines.partition_point(|line| line.index < first));
    }

    /// Ed25519 gives the same signature each time, so this also checks a stored checkpoint.
    pub(crate) fn checkpoint(&self, key: &impl Signer) -> Result<SignedCheckpoint, String> {
        let checkpoint = Checkpoint { origin: key.name().to_owned(), size: self.size(), root: self.root() };
        checkpoint.sign(key).map_err(|error| error.to_string())
    }

    /// The entries in memory from this index on.
    pub(crate) fn entries_from(&self, index: u64) -> Vec<Vec<u8>> {
        self.entries.iter().skip(index.saturating_sub(self.first()) as usize).cloned().collect()
    }

    /// The lines in memory from this index on.
    pub(crate) fn lines_from(&self, index: u64) -> impl DoubleEndedIterator<Item = &LogLine> {
        self.lines.range(self.lines.partition_point(|line| line.index < index)..)
    }

    /// The complete block with this entry.
    pub(crate) fn block(&self, index: u64) -> Option<Block> {
        Some(Block { first: index - index % BLOCK, root: *self.tree.blocks.get((index / BLOCK) as usize)? })
    }

    /// The complete blocks from that of the entry `from` on, which begin before `end`.
    pub(crate) fn blocks(&self, from: u64, end: u64) -> Vec<Block> {
        (from / BLOCK..end.div_ceil(BLOCK)).map_while(|number| self.block(number * BLOCK)).collect()
    }

    /// For the first lines from an index on, or else the last: the blocks that are no longer in memory
    /// and may have some, and the lines after those.
    pub(crate) fn page(&self, rollout: Option<&str>, from: Option<u64>) -> (Vec<Block>, Vec<LogLine>) {
        let start = from.unwrap_or(0);
        let lines = self.lines_from(start).filter(|line| fits(line, rollout, from));
        let mut lines: Vec<_> = if from.is_some() {
            lines.take(PAGE).cloned().collect()
        } else {
            lines.rev().take(PAGE).cloned().collect()
        };
        lines.sort_by_key(|line| line.index);
        let blocks = match rollout {
            _ if from.is_none() && lines.len() == PAGE => Vec::new(),
            None => self.blocks(start, self.first()),
            Some(name) => {
                let lasts = self.rollouts.get(name).into_iter().flatten();
                lasts
                    .filter(|last| (start..self.first()).contains(last))
                    .filter_map(|last| self.block(*last))
                    .collect()
            }
        };
        (blocks, lines)
    }

    /// The entries before `stored`, which is the size of the log that has this `root`.
    pub(crate) fn into_confirmed(mut self, stored: u64, root: Hash) -> Confirmed {
        let first = self.first();
        self.entries.truncate(stored.saturating_sub(first) as usize);
        Confirmed { first, entries: self.entries.into(), root }
    }

    /// The confirmed entries that it lacks. None if the log has gone on without them, or lacks older ones too.
    pub(crate) fn lacking<'a>(&self, confirmed: &'a Confirmed) -> &'a [Vec<u8>] {
        let known = self.size().checked_sub(confirmed.first);
        let lost = known.and_then(|known| confirmed.entries.get(known as usize..)).unwrap_or_default();
        let mut tree = self.tree.clone();
        for entry in lost {
            tree.push(entry);
        }
        if tree.root() == confirmed.root { lost } else { &[] }
    }

    /// Returns `None` within a block.
    pub(crate) fn summary(&self) -> Option<Summary> {
        (self.tree.open.size() == 0).then(|| Summary {
            blocks: self.tree.blocks.iter().map(Hash::to_string).collect(),
            rollouts: self.rollouts.clone(),
            last_ms: self.last.map(Time::unix_ms),
        })
    }

    pub(crate) fn resume(summary: Summary) -> Option<Self> {
        let last = summary.last_ms.map(Time::from_unix_ms).transpose().ok()?;
        let mut journal = Self { rollouts: summary.rollouts, last, ..Self::default() };
        for block in &summary.blocks {
            journal.tree.push_block(Hash::from_base64(block)?);
        }
        Some(journal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grow(journal: &mut Journal, count: u64, text: &str) {
        for _ in 0..count {
            journal.add(Timestamp::UNIX_EPOCH, &Record::Restored(text.to_owned())).unwrap();
        }
    }

    #[test]
    fn a_tree_of_blocks_has_the_root_of_a_tree_of_entries() {
        let (mut tree, mut plain) = (Tree::default(), Frontier::default());
        for entry in (0..=7 * BLOCK).map(u64::to_be_bytes) {
            assert_eq!((tree.size(), tree.root()), (plain.size(), plain.root()));
            tree.push(&entry);
            plain.push(Hash::of_leaf(&entry), |_, _| {});
        }
    }

    #[test]
    fn old_entries_leave_the_memory_and_their_block_still_proves_them() {
        let mut journal = Journal::default();
        grow(&mut journal, BLOCK, &"x".repeat(RECENT_BYTES_MAX / BLOCK as usize));
        let mut entries = journal.entries_from(0);
        grow(&mut journal, 3, "small");
        journal.trim();
        let (blocks, lines) = journal.page(None, None);
        assert_eq!((journal.first(), blocks.len(), lines.len()), (BLOCK, 1, 3));
        assert!(blocks[0].holds(&entries) && !blocks[0].holds(&entries[1..]));
        entries[7][0] ^= 1;
        assert!(!blocks[0].holds(&entries));
    }

    #[test]
    fn confirmed_entries_are_given_only_to_the_log_that_they_continue() {
        let journal = |same, other| {
            let mut journal = Journal::default();
            grow(&mut journal, same, "same");
            grow(&mut journal, other, "other");
            journal
        };
        let confirmed = journal(5, 1).into_confirmed(5, journal(5, 0).root());
        let lacking = [(0, 0), (3, 0), (5, 0), (6, 0), (2, 1)]
            .map(|(same, other)| journal(same, other).lacking(&confirmed).len());
        assert_eq!(lacking, [5, 2, 0, 0, 0]);
    }
}
