//! Counts closures on the heap (`runtime/mheap.go`). One that is garbage counts until the collector has swept it.

use std::collections::HashMap;

use suture_delta::go::OldCode;

use super::Runtime;
use crate::memory::{MemoryError, Paged};

const IN_USE: u64 = 1;
/// From Go 1.22 on, an object of more than this many bytes may begin with the address of its type.
const WITHOUT_HEADER_MAX: u64 = 512;

impl Runtime<'_> {
    /// For each function, how many allocated objects begin with its address, as a closure does.
    pub fn closures(&self, old_code: &[OldCode]) -> Result<Vec<u64>, MemoryError> {
        let mut counts = vec![0; old_code.len()];
        let closures = || old_code.iter().zip(0..).filter(|(code, _)| code.closure_size > 0);
        let Some(size_max) = closures().map(|(code, _)| code.closure_size).max() else { return Ok(counts) };
        let entries: HashMap<u64, usize> =
            closures().map(|(code, index)| (self.at(code.range.start), index)).collect();
        // The size classes are at most a quarter apart.
        let class_max = size_max.saturating_add(size_max / 4).saturating_add(24);
        let (layout, paged) = (self.layout.span, Paged::new(self.memory));
        let spans = Runtime { memory: &paged, ..*self };
        for span in self.slice(self.at(self.layout.spans))? {
            let size = spans.word(span, layout.object_size)?;
            if spans.number::<1>(span, layout.state)? != IN_USE || !(16..=class_max).contains(&size) {
                continue;
            }
            let start = spans.word(span, layout.start)?;
            let words = self.words(start, spans.word(span, layout.end)?.saturating_sub(start) / 8)?;
            for (index, object) in (0..).zip(words.chunks_exact(size as usize / 8)) {
                let heads = &object[..if size > WITHOUT_HEADER_MAX { 2 } else { 1 }];
                let Some(function) = heads.iter().find_map(|word| entries.get(word)) else { continue };
                let was_marked =
                    self.number::<1>(self.word(span, layout.allocated)?, index / 8)? >> (index % 8) & 1 == 1;
                counts[*function] +=
                    u64::from(was_marked || index < self.number::<2>(span, layout.first_free)?);
            }
        }
        Ok(counts)
    }
}
