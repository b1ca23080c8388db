//! Takes the reports of nodes and the verdicts of gates.

use super::Rollout;
use crate::event::{Alarm, Event};
use crate::guard::{Guard, is_on};
use crate::input::Refusal;
use crate::judge::Verdict;
use crate::node::{Desired, Observed, Report};
use crate::plan::Action;
use crate::state::{Member, Phase};

/// The text of the alarm for the harm in a report, unless an operator has acknowledged it.
fn incident(member: &Member, report: &Report) -> Option<String> {
    let text = format!("{} reports: {}", member.node.name, report.harm.as_ref()?);
    (member.acknowledged.as_ref() != Some(&text)).then_some(text)
}

impl Rollout {
    /// After a resume, acknowledges the incidents of these nodes that have come since their alarms.
    pub(super) fn acknowledge(&mut self, nodes: Vec<String>) {
        for node in nodes {
            let Some(member) = self.state.members.get(&node) else { continue };
            if let Some(text) = self.seen.last_report(member.slot).and_then(|report| incident(member, report))
            {
                self.record(Event::Acknowledged(node, text));
            }
        }
    }

    pub(super) fn take_report(&mut self, node: &str, report: Report) -> Result<(), Refusal> {
        let member = self.member(node)?;
        if report.generation > self.state.generation {
            return Err(Refusal::Superseded);
        }
        if self.seen.last_report(member.slot).is_some_and(|last| last.sequence >= report.sequence)
            && is_on(Guard::LateReports)
        {
            return Ok(());
        }
        // The node then waits for its turn as a new one does, which keeps the margin of its groups.
        if self.has_expired_order(member, &report) {
            self.record(Event::OrderExpired(node.to_owned()));
        }
        let member = self.member(node)?;
        let (slot, order, in_flight) = (member.slot, member.order, member.in_flight);
        // The first report can change what a recall does, so only a later one proves that nothing happens.
        let revision = self.seen.last_report(slot).map(|_| self.seen.revision);
        let is_seated = !member.seats.is_empty() || !report.groups.is_empty();
        // A fail-over of the database can lose an order, and a restored snapshot can bring a patch back.
        let has_lost_order = report.generation > order.generation
            && self.state.covers(member)
            && !self.follows_rule(member, &report);
        let has_patch_again =
            member.stage.is_some() && member.is_unpatched() && report.observed != Observed::Removed;
        let is_standing = self.state.is_standing();
        let may_have_patch = member.stage.is_some() || is_standing && member.is_planned();
        let harm_counts = may_have_patch && !member.skipped && !member.retired;
        let harm = incident(member, &report).filter(|_| harm_counts && is_on(Guard::Harm));
        // A standing rule patches nodes without orders, also while they are cut off from a rollback.
        let is_undoing_all = match self.state.phase {
            Phase::RollingBack => self.state.stage == 0 || self.state.proven,
            phase => phase == Phase::RolledBack && self.state.proven,
        };
        let starts_over = (has_lost_order || has_patch_again) && is_on(Guard::LostOrders)
            || is_undoing_all && self.brings_patch(member, &report);
        if !starts_over && in_flight && (report.generation == order.generation || !is_on(Guard::Generations))
        {
            self.take_outcome(node, order.desired, &report);
        }
        self.take_builds(node, &report);
        if is_seated {
            self.take_seats(node, &report.groups);
        }
        if starts_over {
            self.recall(node);
        }
        self.seen.set_report(slot, Some(report), Some(self.seen.clock));
        if let Some(harm) = harm {
            // Only evidence from several nodes holds a standing rule.
            let action = if is_standing { Action::Tell } else { Action::RollBack };
            self.raise(Alarm::Harm(node.to_owned()), action, harm);
        }
        if revision == Some(self.seen.revision) {
            self.seen.set_quiet(node, slot);
        }
        Ok(())
    }

    /// Whether only the standing rule keeps a node's patch on: its order is used up, or the log lacks its last one.
    fn has_expired_order(&self, member: &Member, report: &Report) -> bool {
        let is_used_up =
            member.is_patched() && report.generation == member.order.generation && report.awaits_order;
        let is_lost = member.is_ordered_on()
            && member.is_planned()
            && !member.recalled
            && report.generation > member.order.generation
            && matches!(report.observed, Observed::On | Observed::Partial);
        self.state.is_standing() && (is_used_up || is_lost)
    }

    fn take_outcome(&mut self, node: &str, desired: Desired, report: &Report) {
        match (desired, report.observed) {
            _ if desired.is_met_by(report.observed) => {
                self.record(Event::Confirmed(node.to_owned()));
            }
            // The node refuses to take an active rule or a migration back, so its order would never end.
            (_, Observed::On) if self.state.is_active() || self.state.plan.method.is_one_way() => {
                self.order(node, Desired::On);
            }
            // Taking the order back would keep the standing rule from the next process.
            (Desired::On, Observed::Removed)
                if self.state.is_standing() && (!report.has_process || report.harm.is_some()) =>
            {
                self.record(Event::Confirmed(node.to_owned()));
            }
            (Desired::On, _) => {
                self.fail_attempt(node, report.error.as_deref().unwrap_or("not all processes run the patch"));
            }
            (Desired::Dark, _) => {
                self.fail_attempt(node, report.error.as_deref().unwrap_or("not all processes have it dark"));
            }
            (Desired::Off, Observed::Off | Observed::Dark | Observed::Removed) => {
                self.record(Event::Confirmed(node.to_owned()));
                self.order(node, Desired::Removed);
            }
            // The order stands, and the node keeps trying.
            (Desired::Off | Desired::Removed, _) => {}
        }
    }

    pub(super) fn take_verdict(&mut self, name: String, verdict: Verdict) -> Result<(), Refusal> {
        let Some(gate) = self.state.plan.gates.get(&name) else { return Err(Refusal::UnknownGate(name)) };
        let action = gate.action;
        match &verdict {
            Verdict::Fail(text) => {
                if !self.has_failed(&name) {
                    self.record(Event::GateFailed(name.clone(), text.clone()));
                }
                // A stage goes on only after a resume that comes when its gate has stopped failing.
                let may_rest = action == Action::Tell || self.state.phase == Phase::Completed;
                let is_news = !(may_rest && self.state.acknowledged_gates.contains(&name));
                // While no node has the patch, it can't be the cause. The gate only blocks then.
                if is_news
                    && !self.state.members.values().all(Member::is_unpatched)
                    && is_on(Guard::FailedGate)
                {
                    self.raise(Alarm::Gate(name.clone()), action, format!("gate {name} failed: {text}"));
                }
            }
            Verdict::Suspect(text) => self.suspect(&name, action, text),
            Verdict::Pass(_) if self.has_failed(&name) => self.record(Event::GateRecovered(name.clone())),
            _ => {}
        }
        self.seen.verdicts.insert(name, (self.seen.clock, verdict));
        Ok(())
    }
}
