//! The timing and numbering of an agent's requests to its server.

use std::time::Duration;

use jiff::Timestamp;
use suture_fleet_api::node::{DesiredState, PatchReport};

/// How long the next poll waits for the report that a desired state [calls for](calls_for_report). Both
/// then use one connection, so a server that has just started needs half of the handshakes.
pub const FIRST_REPORT_WAIT: Duration = Duration::from_secs(1);
/// How many retries come within a second of each other. They cover the restart of a server.
const QUICK_RETRIES: u32 = 60;
/// The numbers in one block of a [`Sequence`].
const BLOCK: u64 = 1 << 20;

/// The time until the next attempt. `chance` is random, so that agents don't all return at once.
pub fn reconnect_delay(failures: u32, chance: u8) -> Duration {
    let longest = Duration::from_secs(1) * failures.saturating_sub(QUICK_RETRIES).clamp(1, 10);
    longest / 10 + longest * 9 / 10 * u32::from(chance) / u32::from(u8::MAX)
}

/// Whether a new desired state is answered at once. New assignments are answered when their work is
/// done: earlier reports would delay the orders of other nodes.
pub fn calls_for_report(known: &DesiredState, new: &DesiredState) -> bool {
    let has_work = |(name, new): (&String, &DesiredState)| {
        known.instances.get(name).is_some_and(|known| known.assignments != new.assignments)
    };
    known.version.is_empty() || known.assignments == new.assignments && !new.instances.iter().any(has_work)
}

/// Whether the patches have changed so that a report is due at once. A chain that moves on is no reason.
pub fn is_news(known: Option<&[PatchReport]>, new: Option<&[PatchReport]>) -> bool {
    let at_rest = |patches: &[PatchReport]| {
        let mut patches = patches.to_vec();
        for standing in patches.iter_mut().filter_map(|patch| patch.activation.as_mut()) {
            standing.position = 0;
        }
        patches
    };
    known.map(at_rest) != new.map(at_rest)
}

/// The time between two reports, within sane limits whatever the server asks for.
pub fn report_interval(asked_ms: u32) -> Duration {
    Duration::from_millis(if asked_ms == 0 { 5_000 } else { asked_ms.clamp(100, 300_000).into() })
}

/// How long after it was `received` a certificate is renewed: at half of its life.
pub fn renewal_delay(received: Timestamp, (from, until): (Timestamp, Timestamp)) -> Duration {
    // The certificate is dated back, and this machine's clock may be wrong in either direction.
    let life = Duration::try_from(until.duration_since(from.max(received)));
    life.map_or(Duration::from_mins(1), |life| (life / 2).max(Duration::from_millis(250)))
}

/// Numbers that rise over restarts. Each run begins with a new block: after the stored one, in case
/// the clock was set back, and not before the time, in case nothing could be stored.
#[derive(Debug, Clone, Copy)]
pub struct Sequence(u64);

impl Sequence {
    /// Continues after the `stored` block.
    pub fn after(stored: u64, now: Timestamp) -> Self {
        let seconds = u64::try_from(now.as_second()).unwrap_or(0);
        Self(stored.saturating_add(1).max(seconds).saturating_mul(BLOCK))
    }

    /// The next number. Store [`Self::block`] before sending it.
    pub fn take(&mut self) -> u64 {
        self.0 = self.0.saturating_add(1);
        self.0
    }

    /// The block of the last number.
    pub fn block(self) -> u64 {
        self.0 / BLOCK
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    #[test]
    fn numbers_rise_if_either_the_clock_or_the_disk_works() {
        let mut first = Sequence::after(0, at(0));
        let last = (0..=BLOCK).map(|_| first.take()).max().unwrap();
        assert!(Sequence::after(first.block(), at(-3600)).take() > last);
        assert!(Sequence::after(0, at(2)).take() > last);
    }

    #[test]
    fn retries_are_spread_and_slow_down() {
        let range = |failures| [0, u8::MAX].map(|chance| reconnect_delay(failures, chance).as_millis());
        assert_eq!([range(1), range(u32::MAX)], [[100, 1_000], [1_000, 10_000]]);
    }

    #[test]
    fn a_wrong_clock_causes_neither_a_late_renewal_nor_a_flood() {
        let delay = |received| renewal_delay(at(received), (at(-60), at(600))).as_secs();
        assert_eq!([delay(0), delay(-3600), delay(3600)], [300, 330, 60]);
    }
}
