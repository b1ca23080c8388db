//! The part of a rollout that survives a restart. Only events change it.

mod member;
mod replacement;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::member::Member;
use crate::activation::{Point, Progress};
use crate::event::{Alarm, Event};
use crate::generation::{Generation, Term};
use crate::group::Seat;
use crate::input::{Request, Signed};
use crate::node::{Desired, Order};
use crate::plan::{Action, Plan};

/// The result of all events so far.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct State {
    pub(crate) plan: Plan,
    pub(crate) phase: Phase,
    pub(crate) stage: usize,
    /// The current term, and the serial of the last order.
    pub(crate) generation: Generation,
    pub(crate) members: BTreeMap<String, Member>,
    /// The slots of forgotten members.
    free_slots: Vec<usize>,
    pub(crate) pause: Option<Signed>,
    pub(crate) hold: Option<Signed>,
    /// Alarms that no operator has acknowledged.
    pub(crate) alarms: BTreeMap<Alarm, (Action, String)>,
    pub(crate) waived_gates: BTreeSet<String>,
    pub(crate) failed_gates: BTreeMap<String, String>,
    /// Those whose alarm an operator has acknowledged since they failed.
    pub(crate) acknowledged_gates: BTreeSet<String>,
    /// Whether the deadline was met, or its alarm raised.
    pub(crate) deadline_settled: bool,
    /// Whether the rollout has completed, and no stage has patched a node since.
    pub(crate) proven: bool,
    /// Whether the database has failed over, so that nodes may have orders that no event records.
    pub(crate) orders_may_be_lost: bool,
    /// The nodes with a seat in each group, each with its slot. Retired ones are left out.
    seats: BTreeMap<String, BTreeMap<String, usize>>,
    pub(crate) point: Option<Point>,
    /// All points that have been named.
    pub(crate) past_points: BTreeSet<u64>,
    /// Who named the point.
    pub(crate) armed_by: String,
    /// Whether an operator has told the rollback to wait for nothing.
    pub(crate) is_hurried: bool,
    /// Whether all nodes run builds that have the fix.
    pub(crate) is_retired: bool,
}

/// How far a rollout is, whatever it waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// It has not been started.
    Planned,
    /// The current stage lacks nodes.
    Running,
    /// With the soak time that has been recorded.
    Soaking(Duration),
    /// From the current stage on.
    RollingBack,
    /// The rollback of all stages has finished.
    RolledBack,
    /// All stages have passed.
    Completed,
    /// An operator has stopped it for good.
    Aborted,
}

impl Phase {
    /// Whether a stage runs or soaks.
    pub fn is_in_stage(self) -> bool {
        matches!(self, Self::Running | Self::Soaking(_))
    }

    /// Whether nodes may get the patch. After completion, those that join late do.
    pub fn patches_nodes(self) -> bool {
        self.is_in_stage() || self == Self::Completed
    }
}

impl State {
    pub(crate) fn new(plan: Plan) -> Self {
        Self {
            plan,
            phase: Phase::Planned,
            stage: 0,
            generation: Generation::default(),
            members: BTreeMap::new(),
            free_slots: Vec::new(),
            pause: None,
            hold: None,
            alarms: BTreeMap::new(),
            waived_gates: BTreeSet::new(),
            failed_gates: BTreeMap::new(),
            acknowledged_gates: BTreeSet::new(),
            deadline_settled: false,
            proven: false,
            orders_may_be_lost: false,
            seats: BTreeMap::new(),
            point: None,
            past_points: BTreeSet::new(),
            armed_by: String::new(),
            is_hurried: false,
            is_retired: false,
        }
    }

    /// The current plan.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// How far the rollout is.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// The current stage, from 0.
    pub fn stage(&self) -> usize {
        self.stage
    }

    /// Whether it has been paused.
    pub fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    /// Whether an operator has told the rollback to wait for nothing.
    pub fn is_hurried(&self) -> bool {
        self.is_hurried
    }

    /// Whether the patch is no longer needed, because all nodes run builds that have the fix.
    pub fn is_retired(&self) -> bool {
        self.is_retired
    }

    /// Whether agents patch processes as they start, without orders.
    pub fn is_standing(&self) -> bool {
        self.phase == Phase::Completed && !self.is_retired && self.plan.may_stand()
    }

    /// Who has paused it.
    pub fn paused_by(&self) -> Option<&str> {
        self.pause.as_ref().map(|signed| signed.by.as_str())
    }

    /// The explanations of the alarms that keep all nodes from getting the patch.
    pub fn stopping_alarms(&self) -> impl Iterator<Item = &String> {
        let stops =
            |alarm: &Alarm, action: Action| action != Action::Tell && !matches!(alarm, Alarm::Workload(_));
        self.alarms
            .iter()
            .filter(move |(alarm, (action, _))| stops(alarm, *action))
            .map(|(_, (_, text))| text)
    }

    /// The workloads whose new processes get no patch, each with the reason.
    pub fn held_workloads(&self) -> impl Iterator<Item = (&String, &String)> {
        self.alarms.range(Alarm::Workload(String::new())..).filter_map(|(alarm, (_, text))| match alarm {
            Alarm::Workload(name) => Some((name, text)),
            _ => None,
        })
    }

    /// Whether a node has reported harm that no operator has acknowledged.
    pub fn has_harm(&self, node: &str) -> bool {
        self.alarms.contains_key(&Alarm::Harm(node.to_owned()))
    }

    /// The nodes that have joined, by name.
    pub fn members(&self) -> &BTreeMap<String, Member> {
        &self.members
    }

    /// The explanations of the alarms that no operator has acknowledged.
    pub fn alarms(&self) -> impl Iterator<Item = &String> {
        self.alarms.values().map(|(_, text)| text)
    }

    /// The last order for a node, if it ever got one.
    pub fn order(&self, node: &str) -> Option<Order> {
        self.members.get(node).map(|member| member.order).filter(|order| *order != Order::default())
    }

    /// Whether the rollout may give orders to a node: it has the plan's labels, or was patched while it had them.
    pub fn covers(&self, member: &Member) -> bool {
        member.stage.is_some() || member.has_labels
    }

    /// The nodes that are to have the patch in the end.
    pub fn targets(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| member.is_target())
    }

    /// What the current stage orders.
    pub(crate) fn wanted(&self) -> Desired {
        if self.plan.stages[self.stage].is_dark { Desired::Dark } else { Desired::On }
    }

    /// Whether a node has the order of the current stage.
    pub(crate) fn has_order(&self, member: &Member) -> bool {
        member.is_ordered_in() && (member.is_ordered_on() || self.wanted() == Desired::Dark)
    }

    /// Whether a node has confirmed what the current stage orders.
    pub fn is_canary(&self, member: &Member) -> bool {
        self.has_order(member) && !member.in_flight
    }

    /// Whether a node is at rest, and has yet to get what the current stage orders.
    pub fn is_control(&self, member: &Member) -> bool {
        member.is_unpatched() || member.is_ordered_in() && !self.has_order(member) && !member.in_flight
    }

    /// The last point of activation.
    pub fn point(&self) -> Option<Point> {
        self.point
    }

    pub(crate) fn progress(&self) -> Option<Progress> {
        self.point.map(|point| point.progress)
    }

    pub(crate) fn is_active(&self) -> bool {
        self.progress() == Some(Progress::Active)
    }

    pub(crate) fn may_activate(&self) -> bool {
        self.progress().is_some_and(Progress::may_activate)
    }

    /// Whether the plan declares a consensus group, or a node has discovered one.
    pub fn has_consensus_groups(&self) -> bool {
        !self.seats.is_empty() || !self.plan.groups.is_empty()
    }

    /// The consensus groups of a node, declared or discovered. A name may come twice.
    pub fn consensus_groups<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a String> {
        member.seats.iter().map(|seat| &seat.group).chain(&member.declared)
    }

    /// The names of the discovered groups that begin with `prefix`.
    pub(crate) fn discovered_groups<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a String> {
        let names = self.seats.range(prefix.to_owned()..).map(|(name, _)| name);
        names.take_while(move |name| name.starts_with(prefix))
    }

    /// The existing nodes that have discovered a group.
    pub(crate) fn seated<'a>(&'a self, group: &str) -> impl Iterator<Item = &'a Member> + use<'a> {
        self.seated_slots(group).map(|(node, _)| &self.members[node])
    }

    /// The name and the slot of each of them.
    pub(crate) fn seated_slots<'a>(
        &'a self,
        group: &str,
    ) -> impl Iterator<Item = (&'a String, &'a usize)> + use<'a> {
        self.seats.get(group).map_or_default(BTreeMap::iter)
    }

    /// The same, and those that the plan declares for it. A node may come twice.
    pub(crate) fn carriers<'a>(&'a self, group: &str) -> impl Iterator<Item = &'a Member> + use<'a> {
        let declared = self.plan.groups.get(group).into_iter().flat_map(|group| group.members.keys());
        self.seated(group).chain(declared.filter_map(|node| self.members.get(node)))
    }

    pub(crate) fn passed_stages(&self) -> usize {
        self.stage + usize::from(self.phase == Phase::Completed)
    }

    /// Returns `None` if the event names a node, stage or plan that doesn't fit.
    pub(crate) fn apply(&mut self, event: &Event) -> Option<()> {
        self.forget_formers(event);
        match event {
            Event::LeaderChanged(term) => {
                let before = std::mem::replace(&mut self.generation.term, *term);
                let is_first = before == Term::default() && self.phase == Phase::Planned;
                self.orders_may_be_lost |= !is_first && before.timeline != term.timeline;
            }
            Event::Joined(node) => {
                let next = self.members.len();
                let new = || Member { slot: self.free_slots.pop().unwrap_or(next), ..Member::default() };
                let member = self.members.entry(node.name.clone()).or_insert_with(new);
                (member.node, member.retired) = (node.clone(), false);
                member.has_labels = node.has(&self.plan.labels);
                member.declared = self.plan.groups_of(&node.name);
                self.seat(&node.name, None)?;
            }
            Event::Retired(node) => {
                let member = self.members.get_mut(node)?;
                (member.retired, member.fixed, member.gone) = (true, false, false);
                self.end_lapse(node)?;
                self.seat(node, None)?;
            }
            Event::Forgotten(node) => {
                self.free_slots.push(self.members.remove(node).filter(|member| member.retired)?.slot);
                let alarm = Alarm::Harm(node.clone());
                if self.alarms.get(&alarm).is_some_and(|(action, _)| *action == Action::Tell) {
                    self.alarms.remove(&alarm);
                }
            }
            Event::Replaced(node) => {
                self.end_lapse(node)?;
                self.members.get_mut(node)?.start_afresh();
            }
            Event::Recognized(node) => self.members.get_mut(node)?.resume_former()?,
            Event::Seated(node, seats) => self.seat(node, Some(seats))?,
            Event::Recalled(node) => self.members.get_mut(node)?.recalled = true,
            Event::Activation(point) => self.move_point(*point)?,
            Event::Accepted(signed) => self.accept(signed)?,
            Event::Ordered(node, order) => {
                let member = self.members.get_mut(node)?;
                member.returns =
                    self.plan.method.is_update() && order.desired == Desired::Off && member.is_patched();
                (member.order, member.in_flight, member.recalled) = (*order, true, false);
                if member.is_ordered_in() {
                    (member.stage, member.acknowledged) = (Some(self.stage), None);
                    self.proven &= self.phase == Phase::Completed;
                }
                self.generation = order.generation;
            }
            Event::Confirmed(node) => self.members.get_mut(node)?.in_flight = false,
            Event::OrderExpired(node) => {
                let member = self.members.get_mut(node)?;
                (member.order, member.stage, member.in_flight) = Default::default();
            }
            Event::AttemptFailed(node, reason) => self.members.get_mut(node)?.failures.push(reason.clone()),
            Event::StageStarted(stage) => self.enter(Phase::Running, *stage)?,
            Event::GatesWaived(gates) => self.waived_gates.clone_from(gates),
            Event::GateFailed(gate, text) => {
                self.failed_gates.insert(gate.clone(), text.clone());
                self.acknowledged_gates.remove(gate);
            }
            Event::GateRecovered(gate) => _ = self.failed_gates.remove(gate),
            Event::Soaked(time) => self.phase = Phase::Soaking(*time),
            Event::Raised(alarm, action, text) => {
                self.deadline_settled |= *alarm == Alarm::Deadline;
                self.alarms.insert(alarm.clone(), (*action, text.clone()));
            }
            Event::Acknowledged(node, text) => self.members.get_mut(node)?.acknowledged = Some(text.clone()),
            Event::RollbackStarted(stage) => {
                self.enter(Phase::RollingBack, *stage)?;
                self.is_retired = false;
                self.members.values_mut().for_each(|member| member.lapse = None);
                self.alarms.retain(|alarm, _| !matches!(alarm, Alarm::Exposed(_)));
            }
            Event::RollbackFinished if self.stage == 0 => self.phase = Phase::RolledBack,
            Event::RollbackFinished => self.phase = Phase::Running,
            Event::Completed => {
                (self.phase, self.proven, self.deadline_settled) = (Phase::Completed, true, true);
            }
            Event::Fixed(node, is_fixed) => self.members.get_mut(node)?.fixed = *is_fixed,
            Event::Gone(node, is_gone) => self.members.get_mut(node)?.gone = *is_gone,
            Event::Exposed(node, lapse, text) => {
                self.members.get_mut(node)?.lapse = Some(*lapse);
                self.alarms.insert(Alarm::Exposed(node.clone()), (Action::Tell, text.clone()));
            }
            Event::Protected(node) => self.end_lapse(node)?,
            Event::PatchRetired(is_retired) => self.is_retired = *is_retired,
            Event::Released(workload) => _ = self.alarms.remove(&Alarm::Workload(workload.clone())),
        }
        Some(())
    }

    fn end_lapse(&mut self, node: &str) -> Option<()> {
        self.alarms.remove(&Alarm::Exposed(node.to_owned()));
        self.members.get_mut(node).map(|member| member.lapse = None)
    }

    pub(crate) fn set_plan(&mut self, plan: &Plan) {
        self.plan.clone_from(plan);
        for (node, member) in &mut self.members {
            member.declared = plan.groups_of(node);
        }
    }

    /// Lists a node in its groups again, with new seats if there are some.
    fn seat(&mut self, node: &str, seats: Option<&BTreeSet<Seat>>) -> Option<()> {
        let member = self.members.get_mut(node)?;
        for seat in &member.seats {
            self.seats.entry(seat.group.clone()).or_default().remove(node);
        }
        if let Some(seats) = seats {
            member.seats.clone_from(seats);
        }
        for seat in &member.seats {
            let nodes = self.seats.entry(seat.group.clone()).or_default();
            nodes.extend((!member.retired).then(|| (node.to_owned(), member.slot)));
        }
        Some(())
    }

    fn move_point(&mut self, point: Point) -> Option<()> {
        self.plan.activation.as_ref()?;
        (self.point, self.generation) = (Some(point), point.generation);
        self.past_points.insert(point.at);
        if point.progress == Progress::Active {
            // A rollback that came too late is void.
            self.stage = self.plan.stages.len() - 1;
            self.members.values_mut().for_each(|member| member.recalled = false);
        }
        Some(())
    }

    fn enter(&mut self, phase: Phase, stage: usize) -> Option<()> {
        self.plan.stages.get(stage)?;
        if stage != self.stage {
            self.waived_gates.clear();
        }
        (self.phase, self.stage) = (phase, stage);
        Some(())
    }

    fn accept(&mut self, signed: &Signed) -> Option<()> {
        match &signed.request {
            Request::Start | Request::Promote(_) | Request::RollBack(0) => {}
            Request::Activate(_) | Request::CallOff => self.plan.activation.as_ref().map(drop)?,
            Request::Arm(_) => self.armed_by.clone_from(&signed.by),
            Request::RollBackNow => self.is_hurried = true,
            Request::Pause | Request::RollBack(_) => self.pause = Some(signed.clone()),
            Request::Hold => self.hold = Some(signed.clone()),
            Request::Resume => {
                (self.pause, self.hold) = (None, None);
                for (alarm, (_, text)) in std::mem::take(&mut self.alarms) {
                    match alarm {
                        Alarm::Harm(node) if let Some(member) = self.members.get_mut(&node) => {
                            member.acknowledged = Some(text);
                        }
                        Alarm::Gate(gate) => _ = self.acknowledged_gates.insert(gate),
                        _ => {}
                    }
                }
            }
            Request::Waive(gate) => _ = self.waived_gates.insert(gate.clone()),
            Request::Abort => self.phase = Phase::Aborted,
            Request::Skip(node) => self.members.get_mut(node)?.skipped = true,
            Request::Retry(node) => {
                let member = self.members.get_mut(node)?;
                (member.skipped, member.failures) = (false, Vec::new());
            }
            Request::Rescue(nodes) => {
                for node in nodes {
                    let member = self.members.get_mut(node)?;
                    (member.is_rescued, member.skipped, member.failures) = (true, false, Vec::new());
                }
            }
            Request::Replace(plan) => {
                plan.check_child_of(&self.plan, self.passed_stages()).ok()?;
                self.deadline_settled &= plan.deadline == self.plan.deadline;
                self.failed_gates.clear();
                self.set_plan(plan);
            }
        }
        Some(())
    }
}
