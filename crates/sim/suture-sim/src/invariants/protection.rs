//! What an operator is told about the protection of the nodes.

use suture_rollout::{Desired, Status};

use super::Invariants;
use crate::host::Code;
use crate::scenario::{Millis, SECOND};
use crate::truth::Truth;
use crate::violation::{Checked, Invariant};

/// Well above the time that a restarted process may go without its patch.
const ALARM_WITHIN: Millis = 15 * SECOND;

impl Invariants {
    /// Checks the numbers that an operator sees against the truth behind the reports that may be fresh.
    pub(crate) fn check_status(&self, truth: &Truth<'_>, status: &Status) -> Checked {
        let (mut patched, mut fixed) = (0, 0);
        for (node, entry) in self.book.nodes.iter().enumerate() {
            let Some(evidence) = self.known.perhaps_fresh(node, truth.now) else { continue };
            let is_on = evidence.code == Code::On && entry.order.desired == Desired::On;
            patched += usize::from(is_on && entry.is_target() && !entry.is_unconfirmed);
            fixed += usize::from(evidence.is_fixed());
        }
        Invariant::Protection.require(status.patched <= patched && status.fixed <= fixed, || {
            let Status { patched: said, fixed: also, .. } = status;
            format!(
                "the status counts {said} patched and {also} fixed nodes, and {patched} and {fixed} can be"
            )
        })
    }

    /// Checks a node that has just reported. Before `earliest`, the server had no turn to raise an alarm.
    pub(crate) fn check_alarm(&mut self, truth: &Truth<'_>, node: usize, earliest: Millis) -> Checked {
        let (book, entry) = (&self.book, &self.book.nodes[node]);
        let has_patch = entry.order.desired == Desired::On && !entry.is_unconfirmed && !entry.is_recalled;
        let since = self.known.exposed_since(node, has_patch && book.is_going && entry.is_target());
        let is_long = |since: Millis| {
            truth.now > since.max(earliest).max(book.stage_began) + ALARM_WITHIN + self.known.skew
        };
        Invariant::Alarm.require(entry.is_exposed || !since.is_some_and(is_long), || {
            format!("{} has long been without its patch, and no alarm says so", truth.scenario.name(node))
        })
    }
}
