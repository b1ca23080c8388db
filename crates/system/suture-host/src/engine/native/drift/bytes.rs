//! Finds the places in which memory differs from what is expected.

use std::io;

use suture_delta::model::Range;
use suture_livepatch::memory::Memory;

/// How much is compared at a time, in bytes.
const CHUNK: u64 = 1 << 20;
/// Differing bytes at most this far apart are one place.
const GAP: u64 = 8;
/// The search in one range ends at this many places.
pub(super) const PLACES_MAX: usize = 256;

/// Bytes that Suture has written at an address.
pub(super) type Written = (u64, Vec<u8>);

/// The places of `range` that differ. `expect` fills a zeroed buffer with what belongs at an address.
pub(super) fn differences(
    memory: &dyn Memory,
    range: Range,
    mut expect: impl FnMut(u64, &mut [u8]) -> io::Result<()>,
) -> io::Result<Vec<Range>> {
    let mut places: Vec<Range> = Vec::new();
    for start in (range.start..range.end).step_by(CHUNK as usize) {
        let found = memory.read_vec(start, CHUNK.min(range.end - start)).map_err(io::Error::other)?;
        let mut wanted = vec![0; found.len()];
        expect(start, &mut wanted)?;
        if found == wanted {
            continue;
        }
        for address in (0..found.len()).filter(|at| found[*at] != wanted[*at]).map(|at| start + at as u64) {
            match places.last_mut() {
                Some(last) if address - last.end < GAP => last.end = address + 1,
                _ => places.push(Range { start: address, end: address + 1 }),
            }
            if places.len() == PLACES_MAX {
                return Ok(places);
            }
        }
    }
    Ok(places)
}

/// The places of `range` that differ from `written`, with zeros between.
pub(super) fn differences_from(
    memory: &dyn Memory,
    range: Range,
    written: &[Written],
) -> io::Result<Vec<Range>> {
    differences(memory, range, |start, buffer| {
        lay(written, start, buffer);
        Ok(())
    })
}

/// Repeats the writes, in order, on a `buffer` that stands for the memory at `start`.
pub(super) fn lay(written: &[Written], start: u64, buffer: &mut [u8]) {
    for (address, bytes) in written {
        let from = bytes.get(start.saturating_sub(*address) as usize..).unwrap_or_default();
        let to = buffer.get_mut(address.saturating_sub(start) as usize..).unwrap_or_default();
        let len = from.len().min(to.len());
        to[..len].copy_from_slice(&from[..len]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_may_cross_the_edge_of_a_chunk() {
        let mut buffer = [0; 4];
        lay(&[(8, vec![1, 2, 3]), (13, vec![4, 5]), (0, vec![6]), (u64::MAX, vec![7])], 10, &mut buffer);
        assert_eq!(buffer, [3, 0, 0, 4]);
    }
}
