//! Reads the engine's write-ahead log before the engine starts.

use std::path::Path;

use malachite_app::consensus::Input;
use malachite_app::types::ProposedValue;
use malachite_app::wal::Log;
use malachite_engine::wal::log_entries;

use crate::codec::Borsh;
use crate::types::Chain;

fn open(wal: &Path) -> Result<Log, String> {
    Log::open(wal).map_err(|error| format!("{}: {error}", wal.display()))
}

/// The highest height at which the validator may have signed, or 0.
///
/// The engine clears the log when it starts another height. A validator that started below this
/// height could therefore sign twice.
pub fn signed_height(wal: &Path) -> Result<u64, String> {
    Ok(open(wal)?.sequence())
}

/// The blocks that were proposed at the log's height. The engine may decide one during its replay.
pub(crate) fn proposed(wal: &Path) -> Result<Vec<ProposedValue<Chain>>, String> {
    let mut log = open(wal)?;
    let entries =
        log_entries::<Chain, _>(&mut log, &Borsh).map_err(|error| format!("{}: {error}", wal.display()))?;
    // The engine reports a damaged entry itself.
    let values = entries.map_while(Result::ok).filter_map(|entry| match entry {
        Input::ProposedValue(value, _) => Some(value),
        _ => None,
    });
    Ok(values.collect())
}
