//! Checks each step against the safety rules, from its inputs and events alone.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use suture_rollout::judge::Verdict;
use suture_rollout::{
    Action, Desired, Event, Generation, Input, Node, Observed, Order, Plan, Progress, Report, Request,
};

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Invariants {
    nodes: BTreeMap<String, Node>,
    skipped: BTreeSet<String>,
    fixed: BTreeSet<String>,
    gone: BTreeSet<String>,
    orders: BTreeMap<String, Order>,
    in_flight: BTreeSet<String>,
    reports: BTreeMap<String, (Timestamp, Report)>,
    generation: Generation,
    stage: usize,
    failed_gates: BTreeSet<String>,
    /// By a pause or an alarm.
    stopped: bool,
    /// By an abort or a full rollback.
    ended: bool,
    started: bool,
    is_active: bool,
}

impl Invariants {
    pub(crate) fn after(events: &[Event]) -> Self {
        let mut invariants = Self::default();
        for event in events {
            invariants.note(event);
        }
        invariants
    }

    pub(crate) fn check(&mut self, plan: &Plan, now: Timestamp, input: &Input, events: &[Event]) {
        match input {
            Input::Report(node, report)
                if self.reports.get(node).is_none_or(|(_, last)| last.sequence < report.sequence) =>
            {
                self.reports.insert(node.clone(), (now, report.clone()));
            }
            Input::Verdict(gate, Verdict::Fail(_)) => _ = self.failed_gates.insert(gate.clone()),
            Input::Verdict(gate, Verdict::Pass(_)) => _ = self.failed_gates.remove(gate),
            Input::Join(node) if !self.nodes.contains_key(&node.name) => _ = self.reports.remove(&node.name),
            _ => {}
        }
        for event in events {
            match event {
                Event::Ordered(node, order) => {
                    assert!(order.generation > self.generation);
                    assert!(
                        self.nodes.get(node).is_none_or(|node| node.labels.contains_key("service")),
                        "outside the plan"
                    );
                    match order.desired {
                        Desired::On if self.is_active => {}
                        Desired::On | Desired::Dark => self.check_apply(plan, now, node),
                        Desired::Off => assert!(!self.is_active, "an active rule is taken back"),
                        Desired::Removed => {
                            assert!(
                                matches!(self.reports[node].1.observed, Observed::Off | Observed::Removed),
                                "not off yet"
                            );
                        }
                    }
                }
                Event::Confirmed(node) => {
                    assert_eq!(self.reports[node].1.generation, self.orders[node].generation);
                }
                Event::StageStarted(stage) if *stage > self.stage => {
                    let canary = if plan.stages[0].is_dark { Desired::Dark } else { Desired::On };
                    assert!(*stage == self.stage + 1 && self.may_go_on(plan));
                    assert!(
                        self.stage > 0 || self.orders.keys().any(|node| self.has_confirmed(node, canary)),
                        "no canary"
                    );
                }
                Event::Completed => assert!(self.may_go_on(plan) || self.is_active),
                Event::RollbackFinished if self.stage == 0 => {
                    let mut touched = self
                        .orders
                        .keys()
                        .filter(|node| self.nodes.contains_key(*node) && !self.gone.contains(*node));
                    assert!(touched.all(|node| self.has_confirmed(node, Desired::Removed)));
                }
                _ => {}
            }
            self.note(event);
        }
    }

    fn may_go_on(&self, plan: &Plan) -> bool {
        !self.stopped
            && !self.ended
            && self.failed_gates.iter().all(|gate| plan.gates[gate].action == Action::Tell)
    }

    fn has_confirmed(&self, node: &str, desired: Desired) -> bool {
        self.orders[node].desired == desired && !self.in_flight.contains(node)
    }

    fn check_apply(&self, plan: &Plan, now: Timestamp, name: &str) {
        assert!(self.started && self.may_go_on(plan) && !self.skipped.contains(name));
        let is_away = |node: &&Node| {
            let is_silent = self.reports.get(&node.name).is_none_or(|(at, _)| *at + plan.fresh_for < now);
            is_silent || self.in_flight.contains(&node.name)
        };
        assert!(!is_away(&&self.nodes[name]) && self.reports[name].1.can_roll_back);
        let away = || self.nodes.values().filter(is_away);
        let is_target = |node: &&Node| {
            node.labels.contains_key("service")
                && [&self.skipped, &self.fixed, &self.gone].iter().all(|set| !set.contains(&node.name))
        };
        assert!(away().filter(is_target).count() < plan.max_unavailable);
        for group in &self.nodes[name].groups {
            assert!(
                away().filter(|node| node.groups.contains(group)).count()
                    < *plan.group_limits.get(group).unwrap_or(&1)
            );
        }
    }

    fn note(&mut self, event: &Event) {
        match event.clone() {
            Event::Joined(node) => _ = self.nodes.insert(node.name.clone(), node),
            Event::Retired(node) => {
                self.nodes.remove(&node);
                self.gone.remove(&node);
            }
            Event::Fixed(node, true) => _ = self.fixed.insert(node),
            Event::Fixed(node, false) => _ = self.fixed.remove(&node),
            Event::Gone(node, true) => _ = self.gone.insert(node),
            Event::Gone(node, false) => _ = self.gone.remove(&node),
            Event::Ordered(node, order) => {
                self.generation = order.generation;
                self.in_flight.insert(node.clone());
                self.orders.insert(node, order);
            }
            Event::Activation(point) => self.is_active = point.progress == Progress::Active,
            Event::Confirmed(node) => _ = self.in_flight.remove(&node),
            Event::StageStarted(stage) => self.stage = stage,
            Event::RollbackStarted(stage) => (self.stage, self.ended) = (stage, self.ended || stage == 0),
            Event::GateFailed(gate, _) => _ = self.failed_gates.insert(gate),
            Event::GateRecovered(gate) => _ = self.failed_gates.remove(&gate),
            Event::Raised(_, action, _) => self.stopped |= action != Action::Tell,
            Event::Accepted(signed) => match signed.request {
                Request::Start => self.started = true,
                Request::Pause | Request::RollBack(_) => self.stopped = true,
                Request::Resume => self.stopped = false,
                Request::Replace(_) => self.failed_gates.clear(),
                Request::Abort => self.ended = true,
                Request::Skip(node) => _ = self.skipped.insert(node),
                Request::Rescue(nodes) => self.skipped.retain(|node| !nodes.contains(node)),
                Request::Retry(node) => _ = self.skipped.remove(&node),
                _ => {}
            },
            _ => {}
        }
    }
}
