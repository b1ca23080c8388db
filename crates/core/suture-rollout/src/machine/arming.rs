//! Arms a group for a point, commits or calls off, and reads the outcome from the nodes.
//!
//! ```text
//!  arm ─► arming ─ activate ─► committed ─────────► active
//!           │                     │                   ▲ too late
//!           └─► called off ◄── calling off ───────────┘
//! ```
//!
//! If the group decides the outcome, the rollout only learns it after a commit. Otherwise the rollout decides it: the
//! point is then `decided` between committed and active, and no call-off comes too late.

use std::collections::BTreeSet;

use super::Rollout;
use super::groups::Age;
use crate::activation::{Activation, Decider, Point, Progress, Readiness, Standing};
use crate::event::{Alarm, Event};
use crate::group::{Roster, Voter};
use crate::guard::{Guard, is_on};
use crate::input::{Refusal, require};
use crate::node::Desired;
use crate::plan::Action;
use crate::state::Phase;
use crate::status::{Arming, Blocker, list};

const READY: [Readiness; 3] = [Readiness::Armed, Readiness::Committed, Readiness::Active];

impl Rollout {
    fn standing(&self, node: &str, age: Age) -> Option<Standing> {
        self.report(self.state.members.get(node)?.slot, age)?.activation
    }

    /// Where the group is. The highest claim counts, so a node that lies can only prevent an activation.
    fn position(&self) -> Option<u64> {
        let standings =
            self.state.targets().filter_map(|member| self.standing(&member.node.name, Age::Fresh));
        standings.map(|standing| standing.position).max()
    }

    fn says(&self, voter: &Voter, age: Age, at: u64, accepted: &[Readiness]) -> bool {
        let standing = voter.node.as_ref().and_then(|node| self.standing(node, age));
        standing.is_some_and(|standing| standing.at == Some(at) && accepted.contains(&standing.readiness))
    }

    /// The armed and the total power, in the roster where that share is smallest.
    fn armed_power(&self, activation: &Activation, at: u64) -> Option<(u128, u128)> {
        let rosters = self.rosters(&activation.group, Age::Fresh).into_iter();
        rosters
            .map(|roster| (roster.power(|voter| self.says(voter, Age::Fresh, at, &READY)), roster.total()))
            .min_by_key(|(armed, total)| armed * 1_000_000 / total.max(&1))
    }

    fn is_quorum(&self, activation: &Activation, chosen: impl Fn(&Voter) -> bool) -> bool {
        let rosters = self.rosters(&activation.group, Age::Any);
        let agrees = |roster: &Roster| {
            roster.goes_on_without(|voter| !chosen(voter))
                || !is_on(Guard::Outcome) && roster.power(&chosen) > 0
        };
        !rosters.is_empty() && rosters.iter().all(agrees)
    }

    fn quorum_says(&self, activation: &Activation, at: u64, outcome: &[Readiness]) -> bool {
        self.is_quorum(activation, |voter| self.says(voter, Age::Any, at, outcome))
    }

    /// Whether the group is beyond a point, and has the old rule. A node that was never armed names no
    /// outcome until it is told to call off.
    fn has_missed(&self, activation: &Activation, at: u64) -> bool {
        self.is_quorum(activation, |voter| {
            let standing = voter.node.as_ref().and_then(|node| self.standing(node, Age::Any));
            standing.is_some_and(|standing| {
                standing.position >= at
                    && matches!(standing.readiness, Readiness::Unarmed | Readiness::CalledOff)
            })
        })
    }

    /// How far the activation is, if the plan has one.
    pub fn arming(&self) -> Option<Arming> {
        let (activation, point) = (self.state.plan.activation.as_ref()?, self.state.point);
        let power = point.and_then(|point| self.armed_power(activation, point.at));
        Some(Arming { point, position: self.position(), power })
    }

    pub(super) fn set_point(&mut self, at: u64, progress: Progress) {
        self.record(Event::Activation(Point { at, progress, generation: self.next_generation() }));
    }

    fn activation(&self) -> Result<&Activation, Refusal> {
        let activation = self.state.plan.activation.as_ref();
        activation.ok_or(Refusal::NotNow("the plan has no [activation]; promote its stages instead"))
    }

    /// Refuses a point whose waiting period has begun.
    fn check_lead(&self, activation: &Activation, at: u64) -> Result<(), Refusal> {
        let unknown =
            Refusal::NotNow("no node says where the group is; check `activation` in their settings");
        let (position, unit) = (self.position().ok_or(unknown)?, activation.unit);
        let earliest = position.saturating_add(activation.wait);
        if at > earliest || !is_on(Guard::WaitingPeriod) {
            return Ok(());
        }
        Err(Refusal::Unsafe(format!(
            "{} {}: the group is at {}; with the waiting period, name a point well after {}",
            unit.describe(at),
            if at <= position { "has passed" } else { "is too near" },
            unit.describe(position),
            unit.describe(earliest)
        )))
    }

    pub(super) fn check_arm(&self, at: u64) -> Result<(), Refusal> {
        let activation = self.activation()?;
        require(
            self.state.phase.is_in_stage() && self.state.wanted() == Desired::On,
            "the patch isn't dark on all nodes, or the rollout has ended; look at its status",
        )?;
        let is_free = self.state.progress().is_none_or(|progress| progress == Progress::CalledOff);
        require(is_free, "the group has a point; call that off first")?;
        require(
            !self.state.past_points.contains(&at),
            "a call-off is final for its point; name another one",
        )?;
        self.check_lead(activation, at)
    }

    pub(super) fn check_activate(&self, by: &str, at: u64) -> Result<(), Refusal> {
        let activation = self.activation()?;
        let is_armed =
            self.state.point.is_some_and(|point| (point.at, point.progress) == (at, Progress::Arming));
        require(is_armed, "the group isn't being armed for that point; look at the status")?;
        let is_other = by != self.state.armed_by || !is_on(Guard::SecondPerson);
        require(is_other, "you have named the point, so somebody else must approve it")?;
        require(
            self.state.phase.is_in_stage() && self.state.stage + 1 == self.state.plan.stages.len(),
            "the last stage has not begun; wait for it",
        )?;
        self.check_lead(activation, at)?;
        let gates = self.unpassed_gates().filter(|(gate, _)| !self.state.waived_gates.contains(*gate));
        let gates = gates.map(|(gate, reason)| Blocker::Gate(gate.clone(), reason.to_owned()));
        let blocker = self.objections().into_iter().chain(gates).chain(self.shortfall(activation, at)).next();
        let why =
            blocker.map(|blocker| blocker.to_string()).or_else(|| self.halted_neighbour(activation, at));
        why.map_or(Ok(()), |why| Err(Refusal::Unsafe(format!("it can't be activated: {why}"))))
    }

    /// Members that aren't armed stop at the point. The threshold protects their own group, but no other.
    fn halted_neighbour(&self, activation: &Activation, at: u64) -> Option<String> {
        let own = self.rosters(&activation.group, Age::Fresh);
        let unarmed = own
            .iter()
            .flat_map(|roster| &roster.voters)
            .filter(|voter| !self.says(voter, Age::Fresh, at, &READY));
        let unarmed: BTreeSet<_> = unarmed.map(Voter::name).collect();
        let groups =
            self.state.carriers(&activation.group).flat_map(|member| self.state.consensus_groups(member));
        let mut groups = groups.collect::<BTreeSet<_>>().into_iter();
        let halts = |roster: &Roster| !roster.goes_on_without(|voter| unarmed.contains(voter.name()));
        let group = groups
            .find(|group| self.rosters(group, Age::Any).iter().any(halts) && is_on(Guard::OtherGroups))?;
        let names = list(unarmed.iter());
        Some(format!(
            "group {group} can't spare the members that would stop ({names}); wait until they are armed"
        ))
    }

    pub(super) fn check_call_off(&self) -> Result<(), Refusal> {
        self.activation()?;
        self.check_way_back()?;
        require(self.state.point.is_some(), "the group has no point; there is nothing to call off")
    }

    pub(super) fn check_way_back(&self) -> Result<(), Refusal> {
        self.check_reversible()?;
        require(
            self.state.progress() != Some(Progress::Decided),
            "the nodes have been told that the rule changes, and a rollback would split the group; \
             roll out a new patch with a higher version of the feature",
        )?;
        require(
            !self.state.is_active() || !is_on(Guard::NoWayBack),
            "the new rule is active, and a rollback would split the group; \
             roll out a new patch with a higher version of the feature",
        )
    }

    fn shortfall(&self, activation: &Activation, at: u64) -> Option<Blocker> {
        let (armed, total) = self.armed_power(activation, at).unwrap_or_default();
        let is_enough = total > 0 && 100 * armed >= u128::from(activation.threshold) * total;
        (!is_enough && is_on(Guard::Threshold))
            .then_some(Blocker::TooFewArmed((100 * armed / total.max(1)) as u8, activation.threshold))
    }

    /// What stops an activation, also after its approval.
    fn objections(&self) -> Vec<Blocker> {
        let gates = self.unpassed_gates().filter(|(gate, _)| self.has_failed(gate));
        let gates = gates.map(|(gate, reason)| Blocker::Gate(gate.clone(), reason.to_owned()));
        self.stops().into_iter().chain(self.hold()).chain(gates).collect()
    }

    /// Why no node may get the patch switched on.
    pub(super) fn lacks_point(&self) -> Option<Blocker> {
        let needs_point =
            self.state.plan.needs_point() && self.state.wanted() == Desired::On && is_on(Guard::Point);
        match self.state.progress() {
            None | Some(Progress::CalledOff) => needs_point.then_some(Blocker::NoPoint),
            Some(Progress::CallingOff) => Some(Blocker::CallOff),
            Some(Progress::Arming | Progress::Committed | Progress::Decided | Progress::Active) => None,
        }
    }

    /// Only the activation ends the last stage.
    pub(super) fn before_completion(&self) -> Option<Blocker> {
        let is_last = self.state.stage + 1 == self.state.plan.stages.len();
        let activation = self.state.plan.activation.as_ref().filter(|_| is_last)?;
        let Some(point) = self.state.point.filter(|_| self.lacks_point().is_none()) else {
            return self.lacks_point();
        };
        let at = activation.unit.describe(point.at);
        if point.progress == Progress::Arming {
            self.shortfall(activation, point.at).or(Some(Blocker::Activation(at)))
        } else {
            Some(Blocker::Point(at))
        }
    }

    pub(super) fn call_off(&mut self) {
        let Some(point) = self.state.point else { return };
        match point.progress {
            // Without a commit nothing activates, but a fail-over of the database may have lost one.
            Progress::Arming if !self.state.orders_may_be_lost => {
                self.set_point(point.at, Progress::CalledOff);
            }
            Progress::Arming | Progress::Committed => self.set_point(point.at, Progress::CallingOff),
            Progress::Decided | Progress::CallingOff | Progress::CalledOff | Progress::Active => {}
        }
    }

    pub(super) fn watch_activation(&mut self) {
        let (Some(activation), Some(Point { at, progress, .. })) =
            (&self.state.plan.activation, self.state.point)
        else {
            return;
        };
        let point = activation.unit.describe(at);
        let why = match progress {
            Progress::Active => return,
            // A member stops only for a rule that the chain has activated.
            _ if self.quorum_says(activation, at, &[Readiness::Active, Readiness::Stopped]) => {
                return self.finish_activation(at, &point);
            }
            Progress::Decided | Progress::CalledOff => return,
            _ if self.quorum_says(activation, at, &[Readiness::CalledOff]) => {
                self.set_point(at, Progress::CalledOff);
                (progress != Progress::CallingOff).then(|| "the group itself has declined it".to_owned())
            }
            Progress::Arming if self.position().is_some() && self.check_lead(activation, at).is_err() => {
                Some("it wasn't armed and approved before the waiting period".to_owned())
            }
            Progress::Committed if self.has_missed(activation, at) && is_on(Guard::PassedPoint) => {
                Some("the group has passed it without enough commits".to_owned())
            }
            Progress::Committed if self.is_due(activation, at) => match self.unready(activation, at) {
                None => return self.set_point(at, Progress::Decided),
                why => why.filter(|_| self.position() >= Some(at) && !self.awaits_first_reports()),
            },
            Progress::Committed => self.objections().first().map(Blocker::to_string),
            Progress::Arming | Progress::CallingOff => None,
        };
        if let Some(why) = why {
            self.call_off();
            self.raise(
                Alarm::Point(at),
                Action::Tell,
                format!("the activation at {point} is called off: {why}"),
            );
        }
    }

    /// Whether the server has to decide now, and nothing speaks against the point.
    fn is_due(&self, activation: &Activation, at: u64) -> bool {
        let is_near = self.position() >= Some(at.saturating_sub(activation.wait / 2));
        activation.decided_by == Decider::Server && is_near && self.objections().is_empty()
    }

    /// After a restart of the server, the nodes come back one by one.
    fn awaits_first_reports(&self) -> bool {
        self.state.targets().any(|member| {
            self.report(member.slot, Age::Any).is_none()
                && self.seen.silence(member) <= self.state.plan.fresh_for
        })
    }

    /// Without the library, only an armed member stops at the point. Any other would go on with the old rule.
    fn unready(&self, activation: &Activation, at: u64) -> Option<String> {
        let is_armed = |node: &&String| {
            self.standing(node, Age::Any)
                .is_some_and(|own| own.at == Some(at) && READY.contains(&own.readiness))
        };
        let unarmed: Vec<_> =
            self.state.targets().map(|member| &member.node.name).filter(|node| !is_armed(node)).collect();
        let unarmed = (!unarmed.is_empty())
            .then(|| format!("these nodes would keep the old rule: {}", list(unarmed.iter())));
        unarmed.or_else(|| Some(self.shortfall(activation, at)?.to_string()))
    }

    fn finish_activation(&mut self, at: u64, point: &str) {
        let was_unwanted = match self.state.progress() {
            Some(Progress::Decided) => !self.state.phase.is_in_stage(),
            other => other != Some(Progress::Committed),
        };
        self.set_point(at, Progress::Active);
        if self.state.phase != Phase::Completed {
            self.record(Event::Completed);
        }
        // Nodes refuse to take an active rule back, so these orders would never end.
        for node in self.names(|member| member.in_flight && !member.is_ordered_on() && member.is_target()) {
            self.order(&node, Desired::On);
        }
        if was_unwanted {
            let text = format!(
                "the call-off came too late, and the new rule is active since {point}; \
                 to undo it, roll out a new patch with a higher version of the feature"
            );
            self.record(Event::Raised(Alarm::Point(at), Action::Hold, text));
        }
    }
}
