//! Tells whether a loop that carries results of the old code still has a frame from before the switch.
//!
//! The stop that switches a patch on lists those frames in a table of its image. Each is known by its thread, its
//! return address, and the place of that on the stack, which the next call after its end overwrites. A later call from
//! the same place looks alike, so the answer errs towards an old frame.

use std::collections::BTreeSet;

use suture_delta::model::Range;
use suture_delta::report::AlreadyRun;

use crate::image::{FRAMES_MAX, Loops, Record};
use crate::memory::Memory;
use crate::switch::Write;
use crate::unwind::{End, Stack};

/// The frames that one stop has found for a patch.
#[derive(Debug, Clone, Default)]
pub struct OldFrames {
    /// The place of a return address, that address, the index of a finding, and the id of the thread.
    frames: BTreeSet<[u64; 4]>,
    /// Whether a thread may have others.
    pub is_incomplete: bool,
}

impl Loops {
    /// The code of all findings.
    pub fn code(&self) -> impl Iterator<Item = Range> {
        self.findings.iter().flat_map(|finding| &finding.loops).copied()
    }

    /// Whether a patch has replaced a function with one of these loops, so that its frames are elsewhere.
    pub fn are_replaced_by(&self, other: &Record) -> bool {
        let mut replaced = other.sites.iter().flat_map(|site| &site.ranges);
        replaced.any(|range| self.code().any(|code| range.contains(code.start)))
    }

    /// Adds the frames of a thread that may be in the code.
    pub fn note(&self, thread: u64, stack: &Stack, found: &mut OldFrames) {
        found.is_incomplete |= stack.end != End::Complete;
        for (depth, frame) in stack.frames.iter().enumerate() {
            let place = frame.pc.wrapping_sub(frame.is_return.into());
            for (index, _) in
                (0..).zip(&self.findings).filter(|(_, own)| own.loops.iter().any(|code| code.contains(place)))
            {
                match stack
                    .frames
                    .get(depth + 1)
                    .and_then(|caller| Some([caller.slot?, caller.pc, index, thread]))
                {
                    Some(entry) => _ = found.frames.insert(entry),
                    None => found.is_incomplete = true,
                }
            }
        }
    }

    /// Fills the table. It must precede the switch. Ids of threads mean the same wherever `numbering` is the same.
    pub fn write(&self, found: &OldFrames, numbering: u64) -> Write {
        let mut words = vec![0, numbering];
        if !found.is_incomplete && found.frames.len() <= FRAMES_MAX {
            words[0] = found.frames.len() as u64 + 1;
            words.extend(found.frames.iter().flatten());
        }
        Write::Bytes { address: self.table, bytes: words.into_iter().flat_map(u64::to_le_bytes).collect() }
    }

    /// The findings that still have a frame from before the switch, or may have one.
    pub fn remaining(
        &self,
        memory: &dyn Memory,
        numbering: u64,
        has_thread: &dyn Fn(u64) -> bool,
    ) -> Vec<&AlreadyRun> {
        let word = |address| memory.read_u64(address).ok();
        let live = || {
            let count = word(self.table)?.checked_sub(1).filter(|count| *count <= FRAMES_MAX as u64)?;
            let (mut live, knows_threads) = (BTreeSet::new(), word(self.table + 8)? == numbering);
            for entry in (0..count).map(|number| self.table + 16 + 32 * number) {
                // The stack of a thread that has ended may be unmapped, or belong to the next one.
                if word(word(entry)?) == Some(word(entry + 8)?)
                    && (!knows_threads || has_thread(word(entry + 24)?))
                {
                    live.insert(word(entry + 16)?);
                }
            }
            Some(live)
        };
        let live = live();
        let all = (0..).zip(&self.findings);
        all.filter(|(index, _)| live.as_ref().is_none_or(|live| live.contains(index)))
            .map(|(_, own)| own)
            .collect()
    }
}
