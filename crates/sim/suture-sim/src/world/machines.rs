//! What happens on a machine: its agent works, operations take time, and reports are made.

use std::sync::Arc;

use suture_rollout::{Membership, Peer, Readiness, Report, Standing};

use super::{Happening, World};
use crate::agent::{self, Agent, Assignment};
use crate::host::Code;
use crate::invariants::{Evidence, GroupView};
use crate::scenario::{Fault, Kind, Lie, Milestone, Patch, SECOND, Scenario, Sight, Symptom, Trouble};
use crate::violation::Checked;

/// A slow machine needs this many times as long.
const SLOWER: u64 = 8;
/// A process that the patch has crashed is back after this time.
const RESTART: u64 = 2 * SECOND;

pub(super) struct Machine<'a> {
    pub(super) name: String,
    pub(super) agent: Box<dyn Agent + 'a>,
    /// The last message that its agent has got since it started.
    pub(super) assignment: Option<Assignment>,
    sequence: u64,
    /// Whether the member has not been asked since the last operation.
    is_outdated: bool,
    /// The groups of its last report, which most reports repeat.
    views: (Vec<GroupView>, Arc<[Membership]>),
}

impl<'a> Machine<'a> {
    pub(super) fn new(scenario: &'a Scenario, node: usize) -> Self {
        let (agent, assignment) = (agent::new(scenario, node), None);
        Self {
            name: scenario.name(node),
            agent,
            assignment,
            sequence: 0,
            is_outdated: false,
            views: Default::default(),
        }
    }
}

impl World<'_> {
    /// Lets the agent work. It reports when that is due, or when it has finished an order.
    pub(super) fn wake(&mut self, node: usize, is_due: bool) -> Checked {
        if !self.truth.hosts[node].has_agent() {
            return Ok(());
        }
        self.truth.follow(node)?;
        if let Some(code) = self.machines[node].agent.work(&mut self.truth.hosts[node], self.truth.now) {
            self.begin_operation(node, code)?;
        }
        self.invariants.check_host(&self.truth, node)?;
        let host = &mut self.truth.hosts[node];
        if let Some(report) = self.machines[node].agent.report(host)
            && (std::mem::replace(&mut host.finished, report.generation) != report.generation || is_due)
        {
            self.report(node, report)?;
        }
        Ok(())
    }

    fn slowed(&self, node: usize, time: u64) -> u64 {
        if self.truth.hosts[node].has(Trouble::Slow) { SLOWER * time } else { time }
    }

    fn begin_operation(&mut self, node: usize, code: Code) -> Checked {
        let (least, most) = self.scenario.timing.operation;
        let (time, host) = (self.chance.within(least..=most), &mut self.truth.hosts[node]);
        host.operation = Some(code);
        host.version += 1;
        let happening = Happening::Operated(node, host.version);
        self.schedule(self.slowed(node, time), happening);
        self.invariants.check_groups(&self.truth, &self.truth.groups_of[node])
    }

    pub(super) fn catch_up(&mut self, node: usize) {
        let time = self.chance.within(0..=self.scenario.timing.catch_up);
        self.truth.hosts[node].behind_until = self.truth.now + self.slowed(node, time);
    }

    pub(super) fn end_operation(&mut self, node: usize) -> Checked {
        let host = &mut self.truth.hosts[node];
        let Some(code) = host.operation.take() else { return Ok(()) };
        let has_succeeded = code < host.code || !host.has(Trouble::Busy) && !host.has(Trouble::Hung);
        if has_succeeded {
            (host.code, host.is_sick) = (code, false);
        }
        if let (Patch::Bad(_, after), Code::On) = (self.scenario.patch, host.code) {
            let happening = Happening::Symptom(node, host.version);
            self.schedule(after, happening);
        }
        self.tell(|scenario| {
            let what = match code {
                _ if !has_succeeded => "fails to apply the patch",
                Code::On => "runs the patch",
                Code::Dark => "has the patch, switched off",
                Code::Absent => "has removed the patch",
            };
            format!("{} {what}", scenario.name(node))
        });
        self.catch_up(node);
        self.machines[node].is_outdated = true;
        self.machines[node].agent.operated(has_succeeded, self.truth.now);
        self.wake(node, false)
    }

    pub(super) fn show_symptom(&mut self, node: usize) -> Checked {
        let Patch::Bad(symptom, _) = self.scenario.patch else { return Ok(()) };
        if self.truth.active_since().is_some() {
            return Ok(());
        }
        self.tell(|scenario| format!("the patch shows its fault on {}", scenario.name(node)));
        let host = &mut self.truth.hosts[node];
        host.is_sick = true;
        self.invariants.is_disturbed |= symptom == Symptom::Stall;
        if symptom != Symptom::Crash {
            return Ok(());
        }
        host.crashed = Some(host.process);
        let kind = Kind::Node(node, Trouble::ProcessDown);
        self.begin(Fault { after: Milestone::Beginning, delay: 0, lasts: RESTART, kind })?;
        self.wake(node, true)
    }

    fn group_view(&self, node: usize, group: usize) -> GroupView {
        let (truth, host) = (&self.truth, &self.truth.hosts[node]);
        if !host.has_process() || host.has(Trouble::Blind) || self.machines[node].is_outdated {
            return GroupView { group, is_with_group: None, leads: false, up: None };
        }
        let (mut up, mut own) = (0, 0);
        for (place, (member, _)) in self.scenario.groups[group].members.iter().enumerate() {
            up |= u16::from(truth.takes_part(*member)) << place;
            own |= u16::from(*member == node) << place;
        }
        let is_with_group = host.lie() == Some(Lie::Healthy) || up & own != 0 && truth.has_quorum(group);
        let up = match host.lie() {
            Some(Lie::Accuses) => own,
            _ if host.has(Trouble::Isolated) => own,
            _ => up,
        };
        let up = (self.scenario.sight == Sight::Peers).then_some(up);
        GroupView { group, is_with_group: Some(is_with_group), leads: truth.leads(group, node), up }
    }

    fn membership(&self, node: usize, group_view: GroupView) -> Membership {
        let spec = &self.scenario.groups[group_view.group];
        let group = spec.name.clone();
        let Some(caught_up) = group_view.is_with_group else {
            return Membership { group, problem: Some("no answer".to_owned()), ..Membership::default() };
        };
        let peers = spec.members.iter().enumerate().map(|(place, &(member, power))| {
            (format!("m{member}"), Peer { power, is_up: group_view.up.map(|up| up >> place & 1 == 1) })
        });
        let (member, peers) = (format!("m{node}"), peers.collect());
        Membership {
            group,
            member,
            quorum: spec.quorum,
            peers,
            leads: group_view.leads,
            caught_up,
            ..Membership::default()
        }
    }

    fn report(&mut self, node: usize, mut report: Report) -> Checked {
        let groups = self.truth.groups_of[node].iter().filter(|_| self.scenario.sight != Sight::Declared);
        let group_views: Vec<_> = groups.map(|group| self.group_view(node, *group)).collect();
        if group_views != self.machines[node].views.0 {
            let views = group_views.iter().map(|group_view| self.membership(node, *group_view)).collect();
            self.machines[node].views = (group_views.clone(), views);
        }
        let (machine, host) = (&mut self.machines[node], &self.truth.hosts[node]);
        machine.sequence += 1;
        machine.is_outdated = false;
        report.sequence = machine.sequence;
        if !group_views.is_empty() {
            report.groups = machine.views.1.clone();
        }
        match (host.lie(), &mut report.activation, machine.assignment.and_then(|assignment| assignment.point))
        {
            (Some(Lie::Says(readiness)), Some(standing), Some(point)) => {
                *standing = Standing { at: Some(point.at), readiness, ..*standing };
            }
            (Some(Lie::FarAhead), Some(standing), _) => standing.position += 10_000,
            _ => {}
        }
        let armed = |standing: Standing| {
            standing.at.filter(|_| {
                matches!(standing.readiness, Readiness::Armed | Readiness::Committed | Readiness::Active)
            })
        };
        let evidence = Evidence {
            sequence: report.sequence,
            finished: host.finished,
            code: host.code,
            has_process: host.has_process(),
            build: host.build(),
            has_way_back: report.can_roll_back,
            standing: report.activation.map(|standing| (standing.position, armed(standing))),
            group_views,
        };
        self.send_report(node, report, evidence)
    }
}
