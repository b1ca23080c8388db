//! The `batch` file: an intent journal of the pending records that each batch replaces.
//!
//! Before such a batch, one line is synced with the current log size and the record ids. If the log
//! has grown past that size, the batch is committed and the records only need removing. A failed
//! batch is followed by a line with the same size. No operation is thus lost or logged twice, even
//! if two are identical.

use serde::{Deserialize, Serialize};

use crate::disk;
use crate::error::Error;
use crate::layout::{Layout, read_up_to};
use crate::pending_record::RecordId;

/// Maximum number of entries of one batch. It bounds memory, and where recovery has to look.
pub const BATCH_ENTRIES_MAX: usize = 16_384;

/// Number of lines after which the file is restarted.
const LINES_MAX: usize = 64;
/// Maximum file size in bytes. It allows for batches with one record per entry.
const FILE_BYTES_MAX: usize = 64 << 20;

#[derive(Serialize, Deserialize)]
struct Line {
    size: u64,
    notes: Vec<RecordId>,
}

/// Durably records that the batch starting at index `size` replaces these pending records.
pub(crate) fn announce(layout: &Layout, size: u64, notes: Vec<RecordId>) -> Result<(), Error> {
    let path = layout.batch();
    let unwritable =
        |error: serde_json::Error| Error::Io { what: "write", path: path.clone(), source: error.into() };
    let json = serde_json::to_vec(&Line { size, notes }).map_err(unwritable)?;
    // The leading newline separates this line from a torn one before it.
    let line = [b"\n", json.as_slice(), b"\n"].concat();
    let is_new = !path.exists();
    if read(layout)?.len() < LINES_MAX {
        disk::append(&path, &line)?.sync()?;
    } else {
        // Make the removal of old records durable before dropping the lines that name them.
        if layout.pending().is_dir() {
            disk::sync_directory(&layout.pending())?;
        }
        disk::write_over(&path, &line)?.sync()?;
    }
    if is_new { disk::sync_directory(layout.root()) } else { Ok(()) }
}

/// Returns the pending records that are already in a log of `size` entries.
pub(crate) fn committed(layout: &Layout, size: u64) -> Result<Vec<RecordId>, Error> {
    Ok(split(read(layout)?, size).0)
}

/// Like [`committed`], for the holder of the log's lock. Also cancels an announced batch that was never
/// committed.
pub(crate) fn settled(layout: &Layout, size: u64) -> Result<Vec<RecordId>, Error> {
    let (committed, is_open) = split(read(layout)?, size);
    if is_open {
        announce(layout, size, Vec::new())?;
    }
    Ok(committed)
}

/// Returns the committed records, and whether the last line announces an uncommitted batch.
fn split(lines: Vec<Line>, size: u64) -> (Vec<RecordId>, bool) {
    let sizes: Vec<u64> = lines.iter().map(|line| line.size).skip(1).chain([size]).collect();
    let is_open = lines.last().is_some_and(|line| line.size >= size && !line.notes.is_empty());
    let committed = lines.into_iter().zip(sizes).filter(|(line, next)| *next > line.size);
    (committed.flat_map(|(line, _)| line.notes).collect(), is_open)
}

/// Reads the complete lines. A torn line was never synced, so its batch never started.
fn read(layout: &Layout) -> Result<Vec<Line>, Error> {
    let content = read_up_to(&layout.batch(), FILE_BYTES_MAX)?.unwrap_or_default();
    Ok(content.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(size: u64, name: &str) -> Line {
        let mark = |name: &str| RecordId { log: String::new(), name: name.to_owned(), id: String::new() };
        Line { size, notes: name.split_whitespace().map(mark).collect() }
    }

    #[test]
    fn a_batch_is_there_if_the_log_went_on() {
        let committed = |lines: Vec<Line>, size| {
            let (committed, is_open) = split(lines, size);
            (committed.into_iter().map(|mark| mark.name).collect::<Vec<_>>().join(" "), is_open)
        };
        assert_eq!(committed(vec![], 3), (String::new(), false));
        assert_eq!(committed(vec![line(3, "a")], 3), (String::new(), true));
        assert_eq!(committed(vec![line(3, "a")], 4), ("a".to_owned(), false));
        assert_eq!(committed(vec![line(3, "a"), line(4, "b c")], 6), ("a b c".to_owned(), false));
        // The first try has failed.
        assert_eq!(committed(vec![line(3, "a"), line(3, "b")], 4), ("b".to_owned(), false));
        assert_eq!(committed(vec![line(3, "a"), line(3, "")], 5), (String::new(), false));
    }
}
