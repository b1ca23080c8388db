//! What a tick does: checks timeouts, patches more nodes, soaks, and passes stages.

use std::time::Duration;

use super::Rollout;
use super::selection::Purpose;
use crate::event::{Alarm, Event};
use crate::guard::{Guard, is_on};
use crate::state::{Member, Phase};
use crate::status::Blocker;

/// Soak time is recorded this often. A restart repeats at most this much.
const RECORD_SOAK_EVERY: Duration = Duration::from_mins(1);

impl Rollout {
    pub(super) fn tick(&mut self) {
        let elapsed = self.seen.since(self.seen.last_tick);
        self.seen.last_tick = self.seen.clock;
        if self.census().has_in_flight {
            self.end_overdue_attempts();
        }
        self.watch_protection();
        if self.state.is_retired && self.state.phase.is_in_stage() {
            return self.release_recalled();
        }
        self.check_deadline();
        self.check_missing_data();
        self.watch_activation();
        if self.census().has_recalled {
            self.release_recalled();
        }
        match self.state.phase {
            Phase::RollingBack if self.reverting().next().is_none() => self.record(Event::RollbackFinished),
            Phase::Running if self.is_stage_full() => self.record(Event::Soaked(Duration::ZERO)),
            Phase::Soaking(recorded) => self.soak(recorded, elapsed),
            _ => {}
        }
        if self.state.phase.patches_nodes() && self.lacks_orders() && self.before_next_node().is_empty() {
            let (nodes, stage) = (self.select(Purpose::Orders).nodes, self.state.stage);
            // A new canary doesn't inherit the soak of another. Later stages keep theirs, or a fleet
            // whose machines come and go would never finish.
            let is_soaking = matches!(self.state.phase, Phase::Soaking(_));
            if !nodes.is_empty() && is_soaking && self.state.plan.is_canary(stage) {
                self.record(Event::StageStarted(stage));
            }
            for node in nodes {
                self.order(&node, self.state.wanted());
            }
        }
    }

    fn end_overdue_attempts(&mut self) {
        let is_late = |member: &Member| self.seen.age_of_order(member) > self.state.plan.attempt_timeout;
        for node in self.names(|member| member.is_ordered_in() && member.in_flight && is_late(member)) {
            self.fail_attempt(&node, "the node didn't confirm the patch in time");
        }
    }

    fn check_deadline(&mut self) {
        if let Some((deadline, action)) = self.state.plan.deadline
            && self.state.phase.is_in_stage()
            && self.seen.now >= deadline
            && !self.state.deadline_settled
        {
            self.raise(Alarm::Deadline, action, format!("the deadline {deadline} has passed"));
        }
    }

    fn check_missing_data(&mut self) {
        let earlier = std::mem::take(&mut self.seen.missing_since);
        let (limit, action) = self.state.plan.missing_data;
        for blocker in self.missing_data() {
            // Each node and gate has one timer, whatever the reason is at the moment.
            let source = match &blocker {
                Blocker::Gate(gate, _) => Blocker::Gate(gate.clone(), String::new()),
                Blocker::Differs(node) | Blocker::Away(node, ..) => Blocker::Silent(node.clone()),
                other => other.clone(),
            };
            let since = earlier.get(&source).copied().unwrap_or(self.seen.clock);
            self.seen.missing_since.insert(source, since);
            if self.seen.since(since) > limit {
                self.raise(
                    Alarm::MissingData,
                    action,
                    format!("data has been missing for {limit:?} ({blocker})"),
                );
            }
        }
    }

    fn soak(&mut self, recorded: Duration, elapsed: Duration) {
        if !self.is_stage_full() || self.unknown_nodes().next().is_some() {
            return;
        }
        let needed = self.state.plan.soak(self.state.stage);
        self.seen.unrecorded_soak += elapsed;
        let soaked = recorded.saturating_add(self.seen.unrecorded_soak);
        if recorded < needed && (soaked >= needed || self.seen.unrecorded_soak >= RECORD_SOAK_EVERY) {
            self.record(Event::Soaked(soaked));
        }
        if (soaked >= needed || !is_on(Guard::Soak)) && self.before_next_stage().is_empty() {
            self.pass_stage();
        }
    }

    pub(super) fn pass_stage(&mut self) {
        let next = self.state.stage + 1;
        self.record(if next < self.state.plan.stages.len() {
            Event::StageStarted(next)
        } else {
            Event::Completed
        });
    }
}
