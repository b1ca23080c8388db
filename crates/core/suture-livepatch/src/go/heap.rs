//! Finds closures and other objects on the heap (`runtime/mheap.go`). One that is garbage counts until the collector has swept it.

use std::collections::HashMap;

use suture_delta::go::OldCode;
use suture_delta::model::Range;
use suture_delta::report::Objects;

use super::Runtime;
use crate::memory::{MemoryError, Paged};

const IN_USE: u64 = 1;
/// From Go 1.22 on, an object of more than this many bytes may begin with the address of its type.
const WITHOUT_HEADER_MAX: u64 = 512;

/// Objects of one size.
pub(super) struct Span {
    address: u64,
    pub(super) range: Range,
    object_size: u64,
}

impl Runtime<'_> {
    pub(super) fn spans(&self) -> Result<Vec<Span>, MemoryError> {
        let (layout, paged) = (self.layout.span, Paged::new(self.memory));
        let (tables, mut spans) = (Runtime { memory: &paged, ..*self }, Vec::new());
        for address in self.slice(self.at(self.layout.spans))? {
            let field = |offset| tables.word(address, offset);
            let object_size = field(layout.object_size)?;
            if tables.number::<1>(address, layout.state)? == IN_USE && object_size > 0 {
                let range = Range { start: field(layout.start)?, end: field(layout.end)? };
                spans.push(Span { address, range, object_size });
            }
        }
        Ok(spans)
    }

    /// Whether the object that has this address is allocated.
    pub(super) fn is_allocated(&self, span: &Span, address: u64) -> Result<bool, MemoryError> {
        let (layout, index) = (self.layout.span, address.saturating_sub(span.range.start) / span.object_size);
        let marks = self.number::<1>(self.word(span.address, layout.allocated)?, index / 8)?;
        Ok(marks >> (index % 8) & 1 == 1 || index < self.number::<2>(span.address, layout.first_free)?)
    }

    /// For each function, how many allocated objects begin with its address, as a closure does.
    pub fn closures(&self, old_code: &[OldCode]) -> Result<Vec<u64>, MemoryError> {
        let mut counts = vec![0; old_code.len()];
        let closures = || old_code.iter().zip(0..).filter(|(code, _)| code.closure_size > 0);
        let Some(size_max) = closures().map(|(code, _)| code.closure_size).max() else { return Ok(counts) };
        let entries: HashMap<u64, usize> =
            closures().map(|(code, index)| (self.at(code.range.start), index)).collect();
        for span in self.spans()?.iter().filter(|span| (16..=class_max(size_max)).contains(&span.object_size))
        {
            let (Range { start, end }, size) = (span.range, span.object_size);
            let words = self.words(start, end.saturating_sub(start) / 8)?;
            for (index, object) in (0..).zip(words.chunks_exact(size as usize / 8)) {
                let heads = &object[..if size > WITHOUT_HEADER_MAX { 2 } else { 1 }];
                let Some(function) = heads.iter().find_map(|word| entries.get(word)) else { continue };
                counts[*function] += u64::from(self.is_allocated(span, start + index * size)?);
            }
        }
        Ok(counts)
    }

    /// Whether one of these objects has its flag set. One with a header can't be told, and counts as set.
    pub fn has_flagged(&self, Objects { size, own, inner, flag }: Objects) -> Result<bool, MemoryError> {
        if size > WITHOUT_HEADER_MAX || own.max(inner).max(flag) >= size || (own | inner | size) % 8 > 0 {
            return Ok(true);
        }
        let spans = self.spans()?;
        let is_in_heap = |address| spans.iter().any(|span| span.range.contains(address));
        for span in spans.iter().filter(|span| (size..=class_max(size)).contains(&span.object_size)) {
            let Range { start, end } = span.range;
            let words = self.words(start, end.saturating_sub(start) / 8)?;
            let addresses = (start..).step_by(span.object_size as usize);
            for (address, object) in addresses.zip(words.chunks_exact(span.object_size as usize / 8)) {
                // The head of an empty list points to itself too.
                let word = |offset: u64| object[offset as usize / 8];
                let is_set = word(flag).to_le_bytes()[flag as usize % 8] == 1;
                if is_set
                    && word(own) == address
                    && is_in_heap(word(inner))
                    && self.is_allocated(span, address)?
                {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// The largest size class that an object may have. The classes are at most a quarter apart.
fn class_max(size: u64) -> u64 {
    size.saturating_add(size / 4).saturating_add(24)
}
