//! Follows the frames of a goroutine by the runtime's own tables (`runtime/symtab.go`).

use super::Runtime;
use crate::memory::MemoryError;

/// A table of frame sizes has a step for each change, and no function has more.
const STEPS_MAX: usize = 1 << 20;

impl Runtime<'_> {
    /// The address at which each frame goes on, from `pc` to the goroutine's first. `stack` begins at its stack pointer.
    /// `None` if an address is in no function.
    pub(super) fn frames(&self, mut pc: u64, stack: &[u64]) -> Option<Vec<u64>> {
        let (modules, mut all, mut at) = (self.modules().ok()?, Vec::new(), 0_usize);
        loop {
            all.push(pc);
            let size = modules.iter().find_map(|module| self.frame_size(*module, pc).transpose())?.ok()?;
            at = at.checked_add(size as usize / 8)?;
            // The first frame is `goexit`, above which the runtime leaves a few unused words.
            match stack.get(at) {
                Some(next) if stack.len() - at > UNUSED_WORDS => (pc, at) = (*next, at + 1),
                _ => return Some(all),
            }
        }
    }

    /// `None` if the address is not in this module.
    fn frame_size(&self, module: u64, pc: u64) -> Result<Option<u32>, MemoryError> {
        let layout = &self.layout.module;
        let (entries, count) = (self.word(module, layout.entries)?, self.word(module, layout.entries + 8)?);
        let offset = pc.wrapping_sub(self.word(module, layout.text)?);
        let start_of = |index: u64| self.number::<4>(entries, index.wrapping_mul(8));
        // The last entry is the end of the code.
        let (mut low, mut high) = (0, count.saturating_sub(1));
        if !(start_of(low)?..start_of(high)?).contains(&offset) {
            return Ok(None);
        }
        while high - low > 1 {
            let middle = low.midpoint(high);
            *if start_of(middle)? <= offset { &mut low } else { &mut high } = middle;
        }
        let record = self
            .word(module, layout.records)?
            .wrapping_add(self.number::<4>(entries, low.wrapping_mul(8) + 4)?);
        let mut at = self.word(module, layout.values)?.wrapping_add(self.number::<4>(record, layout.frames)?);
        let (mut size, mut end) = (-1_i32, start_of(low)?);
        for step in 0..STEPS_MAX {
            let change = self.varint(&mut at)?;
            if change == 0 && step > 0 {
                break;
            }
            size = size.wrapping_add((change >> 1).cast_signed() ^ -(change & 1).cast_signed());
            end += u64::from(self.varint(&mut at)?);
            if offset < end {
                return Ok(size.try_into().ok());
            }
        }
        Ok(None)
    }

    fn varint(&self, at: &mut u64) -> Result<u32, MemoryError> {
        let mut value = 0;
        for shift in (0..32).step_by(7) {
            let byte = self.number::<1>(*at, 0)? as u32;
            (value, *at) = (value | (byte & 0x7f) << shift, at.wrapping_add(1));
            if byte < 0x80 {
                break;
            }
        }
        Ok(value)
    }
}

/// `newproc1` leaves this many words above the return address of a goroutine's first function.
const UNUSED_WORDS: usize = 4;
