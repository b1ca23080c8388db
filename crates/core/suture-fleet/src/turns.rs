//! Tells from the order of a node's reports whether more than one machine sends them.
//!
//! One agent sends one report at a time. Each has a higher sequence than the last, and names the newest
//! receipt. A restart or a delayed request breaks that once. Two machines break it again and again, also
//! if their memory was cloned.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_fleet_api::node::NodeReport;

/// So many reports out of turn show a second machine.
const PROOF: u32 = 3;
/// Those that come closer together count once: a server that stood still takes its queue in any order.
const APART_MIN: Duration = Duration::from_secs(1);
/// After a longer time without one, the count begins again. It is three heartbeats.
const APART_MAX: Duration = Duration::from_secs(15);
/// A node that has reported in turn for so long is one machine again.
const CALM: Duration = Duration::from_secs(30);

/// All durations are readings of the leader's clock.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Turns {
    /// The number of the last receipt.
    pub(crate) receipts: u64,
    /// The highest of them that a report has named.
    named: u64,
    /// The sequence of the last report, and when it arrived.
    last: Option<(u64, Duration)>,
    /// How many reports came out of turn, and when the last that counted did.
    breaks: (u32, Duration),
    in_turn_since: Duration,
    /// What the last two machines said about themselves.
    pub(crate) machines: Vec<String>,
    /// When the next machine may be told to join its pool again.
    pub(crate) next_rejoin: Duration,
}

/// What the reports so far show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Senders {
    One,
    Unsure,
    Several,
}

impl Turns {
    /// Takes each report, late ones too.
    pub(crate) fn take(&mut self, report: &NodeReport, clock: Duration) -> Senders {
        let last = self.last.replace((report.sequence, clock));
        // A receipt is named again if the next one was lost. A higher one is of another leader.
        let named = report.receipt.filter(|named| (self.named + 1..=self.receipts).contains(named));
        let is_out_of_turn = last.is_some_and(|(sequence, _)| report.sequence < sequence)
            || named.is_some_and(|named| named < self.receipts);
        (self.named, self.receipts) = (named.unwrap_or(self.named), self.receipts + 1);
        if let Some(machine) = report.machine.as_ref().filter(|own| self.machines.last() != Some(own)) {
            self.machines.drain(..self.machines.len().saturating_sub(1));
            self.machines.push(machine.clone());
        }
        if is_out_of_turn || last.is_none_or(|(_, arrived)| clock.saturating_sub(arrived) > APART_MAX) {
            self.in_turn_since = clock;
        }
        if !is_out_of_turn {
            return if clock >= self.in_turn_since + CALM { Senders::One } else { Senders::Unsure };
        }
        let apart = clock.saturating_sub(self.breaks.1);
        if self.breaks.0 == 0 || apart > APART_MAX {
            self.breaks = (1, clock);
        } else if apart >= APART_MIN {
            self.breaks = (self.breaks.0.saturating_add(1), clock);
        }
        if self.breaks.0 >= PROOF { Senders::Several } else { Senders::Unsure }
    }
}
