//! Counts how long each node ran with and without the patch, and how many had it at each moment.

use std::collections::BTreeMap;
use std::mem::swap;

use jiff::Timestamp;
use suture_fleet_api::record::RolloutRecord;
use suture_rollout::{Desired, Event, Labels, Lapse, Plan, Progress, Request};

use super::stages::Stages;
use crate::report::model::{Coverage, NodeHistory, NodeOutcome, Operation, Protection, between};

pub(super) struct Nodes {
    labels: Labels,
    /// Until its activation, a patch that is switched on protects no node.
    awaits_activation: bool,
    members: BTreeMap<String, Member>,
    coverage: Coverage,
    pub(super) progress: Vec<Coverage>,
    pub(super) first_order: Option<Timestamp>,
    pub(super) last_change: Timestamp,
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
struct Member {
    history: NodeHistory,
    counted_until: Option<Timestamp>,
    unconfirmed: Option<Desired>,
    is_target: bool,
    is_on: bool,
    /// Whether it has the patch, dark or on.
    is_installed: bool,
    /// Whether it has the fix, by the patch or by its build.
    is_patched: bool,
    is_fixed: bool,
    is_skipped: bool,
    /// The last machine with this name.
    former: Option<Box<Member>>,
}

impl Nodes {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            labels: plan.labels.clone(),
            awaits_activation: plan.activation.is_some(),
            members: BTreeMap::new(),
            coverage: Coverage { after_ms: 0, patched: 0, targets: 0 },
            progress: Vec::new(),
            first_order: None,
            last_change: Timestamp::MIN,
        }
    }

    /// Whether the plan is for this node now.
    pub(super) fn has(&self, name: &str) -> bool {
        self.members.get(name).is_some_and(|member| member.is_target)
    }

    pub(super) fn add(&mut self, at: Timestamp, record: &RolloutRecord, stages: &Stages) {
        match record {
            RolloutRecord::Event(event) => self.follow(at, event, stages),
            RolloutRecord::Operated { node, desired, pause_us, notes } => {
                let operation =
                    Operation { at, desired: *desired, pause_us: *pause_us, notes: notes.clone() };
                self.change(node, at, stages, |member| member.history.operations.push(operation));
            }
            _ => {}
        }
    }

    fn follow(&mut self, at: Timestamp, event: &Event, stages: &Stages) {
        match event {
            Event::StageStarted(_) if self.progress.is_empty() => self.progress.push(self.coverage),
            Event::Joined(_) | Event::Retired(_) if stages.is_given_up() => {}
            Event::Joined(node) if node.has(&self.labels) != self.has(&node.name) => {
                self.members.entry(node.name.clone()).or_default();
                self.change(&node.name, at, stages, |member| member.is_target = !member.is_target);
            }
            Event::Retired(node) => self.change(node, at, stages, |member| member.is_target = false),
            Event::Replaced(node) => self.change(node, at, stages, |member| {
                let mut former = Box::<Member>::default();
                member.swap_machine(&mut former);
                member.former = Some(former);
            }),
            Event::Recognized(node) => self.change(node, at, stages, |member| {
                if let Some(mut former) = member.former.take() {
                    member.swap_machine(&mut former);
                }
            }),
            Event::Ordered(node, order) => {
                self.first_order.get_or_insert(at);
                let stage = matches!(order.desired, Desired::On | Desired::Dark)
                    .then_some(stages.current.saturating_add(1));
                self.change(node, at, stages, |member| {
                    (member.unconfirmed, member.history.stage) =
                        (Some(order.desired), stage.or(member.history.stage));
                });
            }
            Event::Confirmed(node) => {
                let is_in_effect = !self.awaits_activation;
                self.change(node, at, stages, |member| {
                    let order = member.unconfirmed.take();
                    member.is_on = order == Some(Desired::On);
                    member.is_installed = member.is_on || order == Some(Desired::Dark);
                    member.is_patched = member.is_fixed || member.is_on && is_in_effect;
                });
            }
            Event::Activation(point) if point.progress == Progress::Active => {
                self.awaits_activation = false;
                for node in self.members.keys().cloned().collect::<Vec<_>>() {
                    self.change(&node, at, stages, |member| member.is_patched = member.is_on);
                }
            }
            Event::Exposed(node, Lapse::Lost | Lapse::OtherBuild | Lapse::NoProcess, _) => {
                self.change(node, at, stages, |member| member.is_patched = false);
            }
            Event::Fixed(node, true) => {
                self.change(node, at, stages, |member| (member.is_fixed, member.is_patched) = (true, true));
            }
            Event::Fixed(node, false) | Event::Protected(node) => {
                let (is_in_effect, stays) = (!self.awaits_activation, matches!(event, Event::Protected(_)));
                self.change(node, at, stages, |member| {
                    member.is_fixed &= stays;
                    member.is_patched = member.is_fixed || member.is_on && is_in_effect;
                });
            }
            Event::Accepted(signed) => match &signed.request {
                Request::Skip(node) => self.change(node, at, stages, |member| member.is_skipped = true),
                Request::Rescue(nodes) => {
                    for node in nodes {
                        self.change(node, at, stages, |member| member.is_skipped = false);
                    }
                }
                Request::Retry(node) => self.change(node, at, stages, |member| member.is_skipped = false),
                _ => {}
            },
            _ => {}
        }
    }

    fn change(&mut self, name: &str, at: Timestamp, stages: &Stages, change: impl FnOnce(&mut Member)) {
        let Some(member) = self.members.get_mut(name) else { return };
        member.count(stages.started, at);
        let share = |member: &Member| {
            (usize::from(member.is_target && member.is_patched), usize::from(member.is_target))
        };
        let before = share(member);
        change(member);
        let after = share(member);
        self.coverage.patched = self.coverage.patched + after.0 - before.0;
        self.coverage.targets = self.coverage.targets + after.1 - before.1;
        self.last_change = at;
        if let Some(started) = stages.started.filter(|_| before != after) {
            let after_ms = between(started, at);
            self.progress.push(Coverage { after_ms, ..self.coverage });
        }
    }

    pub(super) fn touched_and_spared(&self) -> (usize, usize) {
        let count = |chosen: fn(&&Member) -> bool| self.members.values().filter(chosen).count();
        let spared = count(|member| member.history.stage.is_none() && member.is_target && !member.is_skipped);
        (count(|member| member.history.stage.is_some()), spared)
    }

    pub(super) fn protection(&self, percent: usize) -> Protection {
        let reached =
            self.progress.iter().find(|now| now.patched > 0 && now.patched * 100 >= now.targets * percent);
        Protection { percent, after_ms: reached.map(|now| now.after_ms) }
    }

    pub(super) fn finish(self, started: Option<Timestamp>, until: Timestamp) -> Vec<NodeHistory> {
        let history = |(name, mut member): (String, Member)| {
            member.count(started, until);
            NodeHistory { name, outcome: member.outcome(), ..member.history }
        };
        self.members.into_iter().map(history).collect()
    }
}

impl Member {
    /// Swaps what holds for a machine, and not for its name.
    fn swap_machine(&mut self, other: &mut Self) {
        swap(&mut self.unconfirmed, &mut other.unconfirmed);
        swap(&mut self.is_on, &mut other.is_on);
        swap(&mut self.is_installed, &mut other.is_installed);
        swap(&mut self.is_patched, &mut other.is_patched);
        swap(&mut self.is_skipped, &mut other.is_skipped);
    }

    /// Adds the time since the last call to the state that the node has had since.
    fn count(&mut self, started: Option<Timestamp>, now: Timestamp) {
        if let (Some(last), Some(started), true) = (self.counted_until.replace(now), started, self.is_target)
        {
            let total =
                if self.is_patched { &mut self.history.patched_ms } else { &mut self.history.exposed_ms };
            *total += between(last.max(started), now);
        }
    }

    fn outcome(&self) -> NodeOutcome {
        match self {
            Self { is_target: false, .. } => NodeOutcome::Left,
            Self { unconfirmed: Some(Desired::On | Desired::Dark | Desired::Off), .. } => {
                NodeOutcome::Unconfirmed
            }
            Self { is_patched: true, .. } => NodeOutcome::Patched,
            Self { is_installed: true, .. } => NodeOutcome::Installed,
            Self { is_skipped: true, .. } => NodeOutcome::Skipped,
            _ if self.history.stage.is_some() => NodeOutcome::TakenBack,
            _ => NodeOutcome::Untouched,
        }
    }
}
