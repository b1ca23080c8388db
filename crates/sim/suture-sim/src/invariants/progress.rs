//! The conditions for patching a node and for passing a stage.

use std::collections::BTreeMap;

use suture_rollout::{Action, Desired, Order, Scope};

use super::Invariants;
use crate::scenario::{GATE, Millis, SECOND};
use crate::truth::Truth;
use crate::violation::{Checked, Invariant};

impl Invariants {
    fn has_strict_gate(&self) -> bool {
        self.book.plan.gates.get(GATE).is_some_and(|gate| gate.action != Action::Tell)
    }

    fn check_not_stopped(&self, what: impl Fn() -> String) -> Checked {
        let book = &self.book;
        Invariant::Stops
            .require(book.is_going && !book.is_stopped, || format!("{} during a stop", what()))?;
        let has_failed = book.has_failed_gate && self.has_strict_gate();
        Invariant::Stops.require(!has_failed, || format!("{} although the gate has failed", what()))
    }

    /// Without a node to compare with, nobody waits for the gate.
    fn lacks_pass(&self, truth: &Truth<'_>) -> bool {
        self.has_strict_gate()
            && !self.known.has_pass(truth.now)
            && self.book.nodes.iter().any(|entry| self.book.side(entry) == Some(1))
    }

    fn check_no_silence(&self, truth: &Truth<'_>) -> Checked {
        let mut touched = self
            .book
            .nodes
            .iter()
            .enumerate()
            .filter(|(_, entry)| entry.is_target() && !entry.is_untouched());
        let silent = touched.find(|(node, _)| self.known.perhaps_fresh(*node, truth.now).is_none());
        silent.map_or(Ok(()), |(node, _)| {
            let what =
                || format!("the rollout continues, and the patched {} is silent", truth.scenario.name(node));
            Invariant::Stops.require(false, what)
        })
    }

    pub(super) fn check_forward(&self, truth: &Truth<'_>, node: usize, order: Order) -> Checked {
        let (book, name) = (&self.book, || truth.scenario.name(node));
        self.check_not_stopped(|| format!("{} gets the patch", name()))?;
        let stage = &book.plan.stages[book.stage];
        let fits = book.nodes[node].is_target()
            && stage.is_dark == (order.desired == Desired::Dark)
            && !matches!(&stage.scope, Scope::Cohort(names) if !names.contains(&name()));
        Invariant::Limits
            .require(fits, || format!("{} gets an order that the stage doesn't have for it", name()))?;
        let has_way_back =
            self.known.perhaps_fresh(node, truth.now).is_some_and(|evidence| evidence.has_way_back);
        Invariant::WayBack
            .require(has_way_back, || format!("{} gets the patch without a way to revert it", name()))?;
        let is_canary = book.stage == 0 || book.plan.stages[book.stage - 1].is_dark != stage.is_dark;
        let is_first = || !book.nodes.iter().any(|entry| entry.is_target() && book.has_order(entry));
        let needs_pass = !is_canary && !is_first() && !book.is_completed && !book.is_waived;
        Invariant::Stages.require(!needs_pass || !self.lacks_pass(truth), || {
            format!("{} gets the patch without a fresh pass of the gate", name())
        })?;
        self.check_leader(truth, node)
    }

    /// The nodes that the stage needs, and how many of them have its order. With `is_done`, they must have
    /// finished it too.
    fn stage_size(&self, truth: &Truth<'_>, is_done: bool) -> (usize, usize) {
        let scope = &self.book.plan.stages[self.book.stage].scope;
        let (mut admitted, mut ordered) = (0, 0);
        for (node, entry) in self.book.nodes.iter().enumerate().filter(|(_, entry)| entry.is_target()) {
            if !matches!(scope, Scope::Cohort(names) if !names.contains(&truth.scenario.name(node))) {
                let counts = !is_done || truth.hosts[node].finished >= entry.order.generation;
                admitted += 1;
                ordered += usize::from(self.book.has_order(entry) && counts);
            }
        }
        let size = match scope {
            Scope::Count(count) => admitted.min(*count),
            Scope::Percent(percent) => (admitted * usize::from(*percent)).div_ceil(100),
            Scope::Cohort(_) | Scope::Labels(_) => admitted,
        };
        (size, ordered)
    }

    /// Checks the fleet after a step that has ordered the patch for the nodes `forward`.
    pub(super) fn check_limits(&self, truth: &Truth<'_>, forward: &[usize]) -> Checked {
        let (book, scenario) = (&self.book, truth.scenario);
        if !book.is_completed {
            self.check_no_silence(truth)?;
        }
        let (size, ordered) = self.stage_size(truth, false);
        Invariant::Limits
            .require(ordered <= size, || format!("a stage of {size} nodes has ordered {ordered}"))?;
        let groups = |node: usize| {
            let named = truth.groups_of[node].iter().map(|group| &scenario.groups[*group].name);
            let known = named.filter(move |name| {
                book.plan.groups.contains_key(*name) || book.nodes[node].seats.contains(name)
            });
            known.cloned().chain(scenario.rack(node))
        };
        let (mut in_fleet, mut in_group) = (0, BTreeMap::<String, usize>::new());
        for (node, entry) in book.nodes.iter().enumerate().filter(|(_, entry)| entry.is_in_fleet) {
            if entry.order.generation > truth.hosts[node].finished
                || self.known.perhaps_fresh(node, truth.now).is_none()
            {
                in_fleet += usize::from(entry.is_target());
                groups(node).for_each(|group| *in_group.entry(group).or_default() += 1);
            }
        }
        let most = book.plan.max_unavailable;
        Invariant::Limits
            .require(in_fleet <= most, || format!("{in_fleet} nodes are unavailable, and {most} may be"))?;
        forward.iter().flat_map(|node| groups(*node)).try_for_each(|group| {
            let (away, most) = (in_group[&group], book.plan.group_limits.get(&group).copied().unwrap_or(1));
            Invariant::Limits.require(away <= most, || {
                format!("{away} nodes of {group} are unavailable, and {most} may be")
            })
        })
    }

    pub(super) fn check_pass(&self, truth: &Truth<'_>) -> Checked {
        let (book, stage) = (&self.book, &self.book.plan.stages[self.book.stage]);
        let ends = || format!("stage {} ends", book.stage + 1);
        let require =
            |holds, lack: &str| Invariant::Stages.require(holds, || format!("{} without {lack}", ends()));
        self.check_not_stopped(ends)?;
        self.check_no_silence(truth)?;
        Invariant::Stops.require(!book.is_held, || format!("{} during a hold", ends()))?;
        let (size, done) = self.stage_size(truth, true);
        require(done >= size, "all of its nodes")?;
        let is_last = book.stage + 1 == book.plan.stages.len();
        Invariant::Point.require(!is_last || book.plan.activation.is_none(), || {
            "the rollout completes without its activation".to_owned()
        })?;
        if book.is_promoted {
            return Ok(());
        }
        let soak = book.plan.soak(book.stage).as_millis() as Millis;
        require(truth.now - book.stage_began + self.known.skew + SECOND >= soak, "its soak")?;
        require(!stage.needs_approval, "its approval")?;
        require(!self.lacks_pass(truth), "a fresh pass of the gate")
    }
}
