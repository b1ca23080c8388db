//! This validator's view of who takes part in consensus.

use std::time::{Duration, Instant};

/// A member is up if it has voted at one of this many last heights.
const RECENT_HEIGHTS: u64 = 2;

#[derive(Clone, Copy, Default)]
pub(crate) struct Seen {
    pub(crate) power: u64,
    pub(crate) connected: bool,
    /// The height and time of its last vote.
    pub(crate) vote: Option<(u64, Instant)>,
    /// The last height that it says it has decided.
    pub(crate) tip: u64,
}

pub(crate) struct Members {
    pub(crate) seen: Vec<Seen>,
    pub(crate) own: usize,
    /// The longest time between two votes of a member that takes part, also while no block is decided.
    pub(crate) silence_max: Duration,
}

impl Members {
    pub(crate) fn is_up(&self, member: usize, height: u64) -> bool {
        let seen = &self.seen[member];
        let recent = |(voted, at): (u64, Instant)| {
            voted.saturating_add(RECENT_HEIGHTS) > height && at.elapsed() < self.silence_max
        };
        seen.connected && seen.vote.is_some_and(recent)
    }

    /// Whether this validator votes, reaches a quorum, and is at most one height behind.
    pub(crate) fn is_caught_up(&self, height: u64) -> bool {
        let power = |counts: &dyn Fn(&Seen) -> bool| -> u64 {
            self.seen.iter().filter(|seen| counts(seen)).map(|seen| seen.power).sum()
        };
        let total = power(&|_| true);
        // Less than a third of the power may lie about its height.
        let behind = 3 * power(&|seen| seen.connected && seen.tip > height + 1) >= total;
        self.is_up(self.own, height) && 3 * power(&|seen| seen.connected) > 2 * total && !behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_takes_a_third_of_the_power_to_say_that_a_validator_is_behind() {
        let seen = Seen { power: 1, connected: true, vote: Some((10, Instant::now())), tip: 10 };
        let mut members = Members { seen: vec![seen; 4], own: 0, silence_max: Duration::MAX };
        members.seen[1].tip = u64::MAX;
        members.seen[2].tip = 11;
        assert!(members.is_caught_up(10));
        members.seen[2].tip = 12;
        assert!(!members.is_caught_up(10));
        assert!(members.is_up(3, 11) && !members.is_up(3, 12));
    }
}
