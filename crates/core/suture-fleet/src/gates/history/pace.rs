//! How many requests a node is used to, and how long it usually goes without one.

#![expect(clippy::cast_precision_loss, reason = "a rate needs no 53 bits")]

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::series::{BLOCK, BLOCKS, Requests, SECONDS};

/// A rate is taken over so many blocks. Over more, an evening would look like noon.
const RATE_BLOCKS: usize = 12;

/// The traffic of a node up to some second.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Pace {
    /// Requests a second, less two standard errors.
    pub(crate) least_rate: f64,
    /// The longest time without a request, in seconds.
    pub(crate) longest_gap: u64,
    /// If its traffic had only just begun, the idle seconds before. That traffic may have been one burst.
    pub(crate) idle_before: u64,
    /// Whether the last minute had less than half the rate of the whole time.
    pub(crate) has_faded: bool,
}

impl Requests {
    pub(crate) fn served(&self, seconds: RangeInclusive<u64>) -> u64 {
        seconds.rev().take(SECONDS as usize).map(|second| self.in_second(second, 1).0).sum()
    }

    /// The last second with a request, up to `until`. Older ones are known only by their block.
    pub(crate) fn last_served(&self, until: u64) -> Option<u64> {
        let oldest = self.latest().saturating_sub(SECONDS - 1);
        (oldest..=until).rev().find(|second| self.in_second(*second, 1).0 > 0).or_else(|| {
            let mut blocks = (0..oldest.div_ceil(BLOCK)).rev().take(BLOCKS as usize);
            blocks.find(|block| self.in_block(*block) > 0).map(|block| (block * BLOCK + BLOCK - 1).min(until))
        })
    }

    fn in_block(&self, block: u64) -> u64 {
        self.in_blocks(block..block + 1, 1).0
    }

    /// The requests in the blocks before `end` that are kept, the oldest first.
    fn blocks_before(&self, end: u64) -> Vec<u64> {
        let first = (self.latest() / BLOCK + 1).saturating_sub(BLOCKS).max(self.begun / BLOCK);
        (first..end).map(|block| self.in_block(block)).collect()
    }

    /// Requests a second in the minute before `second`.
    pub(crate) fn rate_before(&self, second: u64) -> f64 {
        let blocks = self.blocks_before(second / BLOCK);
        // The traffic may have begun anywhere within its first block.
        let first =
            blocks.iter().position(|count| *count > 0).map_or(0, |first| (first + 1).min(blocks.len() - 1));
        let recent = &blocks[first.max(blocks.len().saturating_sub(RATE_BLOCKS))..];
        recent.iter().sum::<u64>() as f64 / (BLOCK * recent.len().max(1) as u64) as f64
    }

    /// The pace up to the request in the second `last`.
    pub(crate) fn pace(&self, last: u64) -> Pace {
        let blocks = self.blocks_before(last / BLOCK + 1);
        let (idle, busy) = blocks.split_at(blocks.iter().take_while(|count| **count == 0).count());
        let recent = &busy[busy.len().saturating_sub(RATE_BLOCKS)..];
        let count = recent.iter().sum::<u64>() as f64;
        let seconds = |blocks: usize| BLOCK * blocks as u64;
        Pace {
            least_rate: (count - 2.0 * count.sqrt()).max(0.0) / seconds(recent.len().max(1)) as f64,
            longest_gap: seconds(busy.split(|count| *count > 0).map(<[u64]>::len).max().unwrap_or(0)),
            has_faded: 2.0 * count * (busy.len() as f64)
                < busy.iter().sum::<u64>() as f64 * recent.len() as f64,
            idle_before: if busy.len() < RATE_BLOCKS { seconds(idle.len()) } else { 0 },
        }
    }
}
