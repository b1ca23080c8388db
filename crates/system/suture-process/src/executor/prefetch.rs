//! Replaces the many small reads of a stop with one system call.
//!
//! A dry run before the stop supplies the addresses. All contents are read during the stop.

use std::cell::RefCell;
use std::sync::{Mutex, PoisonError};

use suture_livepatch::memory::{Memory, MemoryError, Paged};

use crate::memory::RemoteMemory;
use crate::sys;

/// How many reads are recorded. It bounds the cost of a wrong prediction.
const READS_MAX: usize = 512;
/// A longer read gains nothing.
const READ_LEN_MAX: usize = 16 << 10;
/// Copying so many bytes between two reads is cheaper than another span.
const GAP_MAX: u64 = 1024;

pub(super) struct Prefetch<'m> {
    memory: &'m RemoteMemory,
    /// Addresses and lengths, ascending.
    spans: Vec<(u64, usize)>,
    buffer: Mutex<Vec<u8>>,
}

impl<'m> Prefetch<'m> {
    pub(super) fn record(memory: &'m RemoteMemory, dry_run: impl FnOnce(&dyn Memory)) -> Self {
        let recorder = Recorder { memory, reads: RefCell::default() };
        dry_run(&recorder);
        let (mut reads, mut spans) = (recorder.reads.into_inner(), Vec::<(u64, usize)>::new());
        reads.sort_unstable();
        for (address, len) in reads {
            match spans.last_mut() {
                Some((start, all)) if address - *start <= *all as u64 + GAP_MAX => {
                    *all = (*all).max((address - *start) as usize + len);
                }
                _ => spans.push((address, len)),
            }
        }
        // Zeroed memory would take its page faults during the stop.
        let buffer = vec![u8::MAX; spans.iter().map(|(_, len)| len).sum()].into();
        Self { memory, spans, buffer }
    }

    /// `check` gets two views of the stopped process. The second reads whole pages where the dry run has read nothing.
    pub(super) fn read<T>(&self, check: impl FnOnce(&dyn Memory, &dyn Memory) -> T) -> T {
        let mut buffer = self.buffer.lock().unwrap_or_else(PoisonError::into_inner);
        let len = self.memory.through(|thread| sys::read_spans(thread, &self.spans, &mut buffer));
        let mut rest = &buffer[..len.unwrap_or(0)];
        let pieces: Vec<_> =
            self.spans.iter().map_while(|(start, len)| Some((*start, rest.split_off(..*len)?))).collect();
        check(
            &View { pieces: &pieces, other: self.memory },
            &View { pieces: &pieces, other: &Paged::new(self.memory) },
        )
    }
}

struct Recorder<'m> {
    memory: &'m RemoteMemory,
    reads: RefCell<Vec<(u64, usize)>>,
}

impl Memory for Recorder<'_> {
    fn read(&self, address: u64, into: &mut [u8]) -> Result<(), MemoryError> {
        let mut reads = self.reads.borrow_mut();
        if reads.len() == READS_MAX {
            return Err(MemoryError { address, len: into.len() as u64 });
        }
        self.memory.read(address, into)?;
        reads.extend((1..=READ_LEN_MAX).contains(&into.len()).then_some((address, into.len())));
        Ok(())
    }
}

struct View<'v> {
    pieces: &'v [(u64, &'v [u8])],
    other: &'v dyn Memory,
}

impl Memory for View<'_> {
    fn read(&self, address: u64, into: &mut [u8]) -> Result<(), MemoryError> {
        let piece = self.pieces[..self.pieces.partition_point(|(start, _)| *start <= address)].last();
        let found =
            piece.and_then(|(start, bytes)| bytes.get((address - start) as usize..)?.get(..into.len()));
        let Some(bytes) = found else { return self.other.read(address, into) };
        into.copy_from_slice(bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn each_stop_sees_current_contents_whatever_was_predicted() {
        static WORDS: [AtomicU64; 1024] = [const { AtomicU64::new(0) }; 1024];
        let memory = RemoteMemory::open(std::process::id().cast_signed()).unwrap();
        let read = |from: &dyn Memory, at: usize| from.read_u64(WORDS[at].as_ptr() as u64).unwrap();
        let mut prefetch = Prefetch::record(&memory, |dry| _ = [900, 3, 0].map(|at| read(dry, at)));
        assert_eq!(prefetch.spans.len(), 2);
        for stop in 1..4 {
            (stop..).zip(&WORDS).for_each(|(value, word)| word.store(value, Ordering::SeqCst));
            if stop == 3 {
                // The first span is no longer mapped.
                prefetch.spans[0].0 = 8;
            }
            prefetch.read(|direct, paged| {
                for at in [0, 1, 3, 4, 500, 900] {
                    assert_eq!([read(direct, at), read(paged, at)], [stop + at as u64; 2]);
                }
            });
        }
    }
}
