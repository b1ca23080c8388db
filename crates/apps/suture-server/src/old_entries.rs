//! Reads the entries that the leader no longer holds. These calls block.
//!
//! The leader only fetches one block at a time. The caller's thread checks it against its hash, and parses it.

use suture_audit_log::{EXPORT_HEADER, Hash, write_checkpoint, write_entry};
use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::Unavailable;
use suture_fleet_api::view::LogLine;

use crate::bundles::database_failed;
use crate::engine::Handle;
use crate::journal::{self, BLOCK, Block, PAGE};
use crate::leader::Leader;

/// The entries of a block, as the log's key has signed them.
pub(crate) fn read(engine: &Handle, block: Block) -> Result<Vec<Vec<u8>>, ApiError> {
    let entries = engine.ask(move |leader| {
        leader.replica.store.entries(block.first, BLOCK as usize).map_err(|error| database_failed(&error))
    })?;
    if block.holds(&entries) {
        return Ok(entries);
    }
    engine.wait_for(move |leader| leader.doubt(block));
    Err(Unavailable.because("old entries of the log have changed in the database; look at the server's log"))
}

/// Completes what [`journal::Journal::page`] has given for the same `rollout` and `from`.
pub(crate) fn page(
    engine: &Handle,
    (mut blocks, recent): (Vec<Block>, Vec<LogLine>),
    rollout: Option<&str>,
    from: Option<u64>,
) -> Result<Vec<LogLine>, ApiError> {
    // The blocks are read from the end at which the page begins.
    let enough = if from.is_some() { PAGE } else { PAGE - recent.len() };
    if from.is_none() {
        blocks.reverse();
    }
    let mut lines = Vec::new();
    for block in blocks {
        if lines.len() >= enough {
            break;
        }
        let entries = (block.first..).zip(read(engine, block)?);
        let all = entries.filter_map(|(index, entry)| journal::line(index, &entry));
        lines.extend(all.filter(|line| journal::fits(line, rollout, from)));
    }
    lines.extend(recent);
    lines.sort_by_key(|line| line.index);
    if from.is_none() {
        lines.drain(..lines.len().saturating_sub(PAGE));
    }
    lines.truncate(PAGE);
    Ok(lines)
}

/// The log as it was at one moment.
pub(crate) struct Export {
    blocks: Vec<Block>,
    recent: Vec<Vec<u8>>,
    checkpoint: String,
}

impl Export {
    pub(crate) fn of(leader: &Leader<'_>) -> Result<Self, ApiError> {
        let journal = &leader.journal;
        let checkpoint = journal.checkpoint(&leader.replica.key).map_err(|why| Unavailable.because(why))?;
        let (blocks, recent) = (journal.blocks(0, journal.first()), journal.entries_from(0));
        Ok(Self { blocks, recent, checkpoint: write_checkpoint(&checkpoint) })
    }

    /// Its text, one block at a time.
    pub(crate) fn parts(self, engine: &Handle) -> impl Iterator<Item = Result<Vec<u8>, ApiError>> {
        let text = |first: u64, entries: &[Vec<u8>]| {
            let mut bytes = Vec::new();
            for (entry, index) in entries.iter().zip(first..) {
                write_entry(index, Hash::of_leaf(entry), entry, &mut bytes);
            }
            bytes
        };
        let mut end = text(self.blocks.len() as u64 * BLOCK, &self.recent);
        end.extend(self.checkpoint.into_bytes());
        let old = self.blocks.into_iter().map(move |block| Ok(text(block.first, &read(engine, block)?)));
        [Ok(format!("{EXPORT_HEADER}\n").into_bytes())].into_iter().chain(old).chain([Ok(end)])
    }
}
