//! Tells whether a loop that carries results of the old code still has a frame from before the switch.
//!
//! The stop that switches a patch on lists those frames in a table of its image. Each is known by its thread, its
//! return address, and the place of that on the stack, which the next call after its end overwrites. A later call from
//! the same place looks alike, so the answer errs towards an old frame.
//!
//! The frames of Go move, so each is known only by its goroutine. They are listed just after the stop.
//!
//! A finding with holders gets an entry if one of those has content. Each of its entries stays for good, because a frame
//! may store an old result before it ends.

use std::collections::BTreeSet;

use suture_delta::model::Range;
use suture_delta::report::AlreadyRun;

use crate::holders::Holders;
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

    /// Adds the findings with a holder that is not empty. The frames must have been listed before.
    pub fn note_holders(&self, holders: &mut Holders<'_>, found: &mut OldFrames) {
        let filled = (0..).zip(&self.findings).filter(|(_, own)| holders.have_results_of(own));
        found.frames.extend(filled.map(|(index, _)| [0, 0, index, 0]));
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
        let listed = self.read(memory);
        let live = listed.as_ref().map(|(earlier, frames)| {
            // The stack of a thread that has ended may be unmapped, or belong to the next one.
            let is_live = |&&[slot, pc, _, thread]: &&[u64; 4]| {
                memory.read_u64(slot).ok() == Some(pc) && (*earlier != numbering || has_thread(thread))
            };
            frames.iter().filter(is_live).map(|[.., index, _]| *index).collect()
        });
        self.chosen(live.as_ref(), listed.as_ref().map(|(_, frames)| frames))
    }

    /// The same for Go. `now` has the frames that are there. If the table lacks some, each of those counts.
    pub fn remaining_of(&self, memory: &dyn Memory, now: &OldFrames) -> Vec<&AlreadyRun> {
        let listed = self.read(memory).map(|(_, frames)| frames);
        let old = now.frames.iter().filter(|frame| listed.as_ref().is_none_or(|all| all.contains(*frame)));
        self.chosen(
            (!now.is_incomplete).then(|| old.map(|[.., index, _]| *index).collect()).as_ref(),
            listed.as_ref(),
        )
    }

    /// The findings whose holders had no old results at the last switch.
    pub fn cleared(&self, memory: &dyn Memory) -> Vec<&AlreadyRun> {
        let lasting = self.chosen(None, self.read(memory).map(|(_, frames)| frames).as_ref());
        self.findings.iter().filter(|own| !lasting.contains(own)).collect()
    }

    /// Adds a goroutine with a frame in this part of the code.
    pub fn note_goroutine(&self, id: u64, code: Range, found: &mut OldFrames) {
        let own = (0..).zip(&self.findings).filter(|(_, own)| own.loops.contains(&code));
        found.frames.extend(own.map(|(index, _)| [0, 0, index, id]));
    }

    /// The numbering and the frames in the table, if it has them all.
    fn read(&self, memory: &dyn Memory) -> Option<(u64, BTreeSet<[u64; 4]>)> {
        let word = |index: u64| memory.read_u64(self.table + 8 * index).ok();
        let count = word(0)?.checked_sub(1).filter(|count| *count <= FRAMES_MAX as u64)?;
        let frame = |first: u64| Some([word(first)?, word(first + 1)?, word(first + 2)?, word(first + 3)?]);
        word(1).zip((0..count).map(|number| frame(2 + 4 * number)).collect())
    }

    /// `live` has the indexes of the findings whose frames are still there, and `listed` the whole table.
    fn chosen(&self, live: Option<&BTreeSet<u64>>, listed: Option<&BTreeSet<[u64; 4]>>) -> Vec<&AlreadyRun> {
        let lasts = |(index, finding): &(u64, &AlreadyRun)| {
            if finding.holders.is_empty() {
                live.is_none_or(|all| all.contains(index))
            } else {
                listed.is_none_or(|all| all.iter().any(|[.., own, _]| own == index))
            }
        };
        (0..).zip(&self.findings).filter(lasts).map(|(_, own)| own).collect()
    }
}

impl OldFrames {
    /// Frames of which nothing is known.
    pub fn unknown() -> Self {
        Self { is_incomplete: true, ..Self::default() }
    }

    /// Keeps those that a later look has found too.
    pub fn retain(&mut self, later: &Self) {
        self.frames.retain(|frame| later.is_incomplete || later.frames.contains(frame));
    }

    /// Whether none was found.
    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }
}
