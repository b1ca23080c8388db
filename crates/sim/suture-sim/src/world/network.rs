//! Carries messages between the server and the nodes, and loses, doubles and delays them.

use suture_rollout::Report;

use super::{Happening, SLOT, SMALL_NODES_MAX, World};
use crate::agent::Assignment;
use crate::invariants::Evidence;
use crate::scenario::{Kind, Millis, SECOND, Trouble};
use crate::violation::Checked;

impl World<'_> {
    /// When a message and its double arrive.
    fn delays(&mut self) -> [Option<Millis>; 2] {
        let random = &mut self.network;
        if !self.ongoing.contains(&Kind::Network) {
            return [Some(random.within(1..=2 * SLOT)), None];
        }
        let delays = [70, 15].map(|chance| {
            let longest = random.pick(&[1, 1, 4, 20]) * SECOND;
            random.percent(chance).then(|| random.within(1..=longest))
        });
        // A late message is a fault that isn't over.
        self.calm_from = self.calm_from.max(self.truth.now + delays.into_iter().flatten().max().unwrap_or(0));
        delays
    }

    fn is_linked(&self, node: usize) -> bool {
        let host = &self.truth.hosts[node];
        !self.ongoing.contains(&Kind::Partition)
            && !host.has(Trouble::CutOff)
            && [Trouble::Retired, Trouble::Moved, Trouble::Vanished].iter().all(|trouble| !host.has(*trouble))
    }

    #[inline]
    pub(super) fn send_report(&mut self, node: usize, report: Report, evidence: Evidence) -> Checked {
        if !self.is_linked(node) {
            return Ok(());
        }
        if self.scenario.nodes() > SMALL_NODES_MAX && !self.ongoing.contains(&Kind::Network) {
            return self.deliver_report(node, report, evidence);
        }
        let [first, double] = self.delays();
        if let Some(delay) = double {
            self.schedule(delay, Happening::Report(node, (report.clone(), evidence.clone()).into()));
        }
        if let Some(delay) = first {
            self.schedule(delay, Happening::Report(node, (report, evidence).into()));
        }
        Ok(())
    }

    /// Sends what the stored log wants of a node, unless the node has that.
    pub(super) fn send_assignment(&mut self, node: usize) {
        let (book, entry) = (&self.invariants.book, &self.invariants.book.nodes[node]);
        let assignment = Assignment { order: entry.order, point: book.point };
        if entry.is_planned && Some(assignment) != self.machines[node].assignment && self.is_linked(node) {
            for delay in self.delays().into_iter().flatten() {
                self.schedule(delay, Happening::Assignment(node, assignment));
            }
        }
    }

    pub(super) fn deliver_assignment(&mut self, node: usize, assignment: Assignment) -> Checked {
        if !self.truth.hosts[node].has_agent() {
            return Ok(());
        }
        self.invariants.check_delivery(&self.truth, node, assignment.order)?;
        self.machines[node].assignment = Some(assignment);
        self.machines[node].agent.take(assignment);
        self.wake(node, false)
    }
}
