//! Runs a scenario: keeps the virtual time, and lets things happen in their order.

mod faults;
mod machines;
mod network;
mod operator;
mod server;

use std::collections::VecDeque;
use std::time::Duration;

use suture_rollout::{Input, Phase, Report, Rollout};

use self::machines::Machine;
use self::operator::Operator;
use self::server::Server;
use crate::agent::Assignment;
use crate::day;
use crate::host::Code;
use crate::invariants::{Evidence, Invariants};
use crate::random::{Random, Stream};
use crate::scenario::{Fault, Kind, Milestone, Millis, Role, SECOND, Scenario};
use crate::signals::Signals;
use crate::trace::{Line, Trace};
use crate::truth::Truth;
use crate::violation::{Checked, Invariant, Violation};

/// Things happen at multiples of this time.
const SLOT: Millis = 100;
/// In a larger fleet, nodes report in the order of their names, and a report arrives at once unless the
/// network has a fault. That saves much time.
const SMALL_NODES_MAX: usize = 100;
/// How long an attended rollout may take after its last fault.
const TIMEOUT: Millis = 900 * SECOND;

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// All nodes of the plan run the patch.
    Completed,
    /// No node has it.
    RolledBack,
    /// The planner didn't let it start, for this reason.
    Refused(String),
    /// It waits for an operator, and the run has none.
    Held,
    /// A run without an operator has taken far longer than it should.
    Unfinished,
    /// An invariant doesn't hold.
    Broken(Violation),
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq)]
pub struct Run {
    /// How it ended.
    pub end: End,
    /// The virtual time that it took.
    pub time: Duration,
    /// Equal runs have equal digests.
    pub digest: u64,
    /// How many inputs the rollout took.
    pub steps: u64,
    /// How many nodes ran the patch in each second.
    pub protected: Vec<u32>,

    /// Whether a new rule became active.
    pub has_activated: bool,
    /// What happened, if the run was to explain it.
    pub trace: Vec<Line>,
}

impl Run {
    /// The invariant that the run has broken.
    pub fn violation(&self) -> Option<&Violation> {
        if let End::Broken(violation) = &self.end { Some(violation) } else { None }
    }
}

enum Happening {
    /// On this version of this host.
    Operated(usize, u32),
    Symptom(usize, u32),
    Assignment(usize, Assignment),
    Report(usize, Box<(Report, Evidence)>),
    Begin(Fault),
    End(Kind),
}

struct World<'a> {
    scenario: &'a Scenario,
    truth: Truth<'a>,
    machines: Vec<Machine<'a>>,
    server: Server,
    operator: Operator,
    signals: Signals,
    invariants: Invariants,
    trace: Trace,
    /// What happens in each of the next slots.
    future: VecDeque<Vec<Happening>>,
    network: Random,
    chance: Random,
    /// The faults that wait for their milestone.
    waiting: Vec<Fault>,
    /// The faults that go on now, apart from those of nodes.
    ongoing: Vec<Kind>,
    /// When the last fault that has been scheduled ends.
    calm_from: Millis,
    protected: Vec<u32>,
}

impl Scenario {
    /// Runs it.
    pub fn run(&self) -> Run {
        World::new(self, false).run()
    }

    /// Runs it, and tells what happens.
    pub fn explain(&self) -> Run {
        World::new(self, true).run()
    }
}

impl<'a> World<'a> {
    fn new(scenario: &'a Scenario, explains: bool) -> Self {
        let truth = Truth::new(scenario);
        Self {
            scenario,
            machines: (0..scenario.nodes()).map(|node| Machine::new(scenario, node)).collect(),
            server: Server::default(),
            operator: Operator::new(scenario),
            signals: Signals::new(scenario),
            invariants: Invariants::new(&truth),
            trace: Trace::new(explains),
            future: VecDeque::new(),
            network: Random::new(scenario.seed, Stream::Network),
            chance: Random::new(scenario.seed, Stream::Machines),
            waiting: scenario.faults.clone(),
            ongoing: Vec::new(),
            calm_from: 0,
            protected: Vec::new(),
            truth,
        }
    }

    fn run(mut self) -> Run {
        let end = self.live().and_then(|end| self.live_on().map(|()| end)).unwrap_or_else(End::Broken);
        Run {
            end,
            time: Duration::from_millis(self.truth.now),
            digest: self.trace.digest,
            steps: self.server.steps,
            protected: self.protected,
            has_activated: self.truth.active_since().is_some(),
            trace: self.trace.lines.unwrap_or_default(),
        }
    }

    fn live_on(&mut self) -> Checked {
        if let Some(update) = &self.scenario.update {
            crate::update::run(update, &mut self.truth.now, &mut self.trace)?;
        }
        let Some(day) = &self.scenario.day else { return Ok(()) };
        day::live(day, &mut self.truth.now, &mut self.trace)
    }

    fn live(&mut self) -> Checked<End> {
        self.lead()?;
        // The nodes whose report is due in each slot of a period.
        let mut due = vec![Vec::new(); (self.scenario.timing.report_every / SLOT) as usize];
        for node in (0..self.scenario.nodes()).filter(|node| self.scenario.roles[*node] != Role::Foreign) {
            let is_large = self.scenario.nodes() > SMALL_NODES_MAX;
            let slot = if is_large {
                node * due.len() / self.scenario.nodes()
            } else {
                self.chance.below(due.len())
            };
            due[slot].push(node);
        }
        self.reach(Milestone::Beginning);
        loop {
            self.truth.now += SLOT;
            let mut slot = self.future.pop_front().unwrap_or_default();
            slot.drain(..).try_for_each(|happening| self.happen(happening))?;
            self.future.push_back(slot);
            due[(self.truth.now / SLOT) as usize % due.len()]
                .iter()
                .try_for_each(|node| self.wake(*node, true))?;
            if self.truth.now.is_multiple_of(SECOND)
                && let Some(end) = self.pass_second()?
            {
                return Ok(end);
            }
        }
    }

    /// It happens in a later slot, also without a delay.
    fn schedule(&mut self, delay: Millis, happening: Happening) {
        let slot = (delay.saturating_sub(1) / SLOT) as usize;
        if self.future.len() <= slot {
            self.future.resize_with(slot + 1, Vec::new);
        }
        self.future[slot].push(happening);
    }

    fn tell(&mut self, text: impl FnOnce(&Scenario) -> String) {
        self.trace.tell(self.truth.now, || Some(text(self.scenario)));
    }

    fn happen(&mut self, happening: Happening) -> Checked {
        match happening {
            Happening::Operated(node, version) if self.truth.hosts[node].version == version => {
                self.end_operation(node)
            }
            Happening::Symptom(node, version) if self.truth.hosts[node].version == version => {
                self.show_symptom(node)
            }
            Happening::Operated(..) | Happening::Symptom(..) => Ok(()),
            Happening::Assignment(node, assignment) => self.deliver_assignment(node, assignment),
            Happening::Report(node, message) => self.deliver_report(node, message.0, message.1),
            Happening::Begin(fault) => self.begin(fault),
            Happening::End(kind) => self.end(kind),
        }
    }

    fn pass_second(&mut self) -> Checked<Option<End>> {
        let was_active = self.truth.active_since().is_some();
        for group in 0..self.scenario.groups.len() {
            if !self.truth.decide(group)? {
                self.tell(|scenario| format!("{} decides no block", scenario.groups[group].name));
                self.invariants.check_groups(&self.truth, &[group])?;
            }
        }
        if let Some(at) = self.truth.active_since().filter(|_| !was_active) {
            self.tell(|_| format!("the chain applies the new rule from {at} on"));
            self.invariants.check_activation(&self.truth, at)?;
            // No way back is left, so a symptom would test nothing.
            self.truth.hosts.iter_mut().for_each(|host| host.is_sick = false);
            self.reach(Milestone::Active);
        }
        let (mut protected, mut touched) = (0, 0);
        for host in &self.truth.hosts {
            protected += u32::from(host.is_protected());
            touched += usize::from(host.code != Code::Absent || host.operation.is_some());
        }
        self.protected.push(protected);
        if self.server.rollout.is_none() {
            return Ok(None);
        }
        self.judge()?;
        if self.truth.now >= self.server.census_until {
            self.step(Input::Tick)?;
        }
        if let Some(end) = self.operate()? {
            return Ok(Some(end));
        }
        self.conclude(touched)
    }

    fn is_calm(&self) -> bool {
        self.truth.now > self.calm_from
    }

    fn conclude(&self, touched: usize) -> Checked<Option<End>> {
        let Some(rollout) = self.server.rollout.as_ref().filter(|_| self.is_calm()) else { return Ok(None) };
        let is_active = self.truth.active_since().is_some();
        let is_settled = || {
            self.invariants
                .book
                .nodes
                .iter()
                .all(|entry| !entry.is_unconfirmed && !entry.is_recalled || entry.is_gone)
        };
        // Once the faults are over, a machine without a process has been scaled in.
        let are_protected = || {
            let mut hosts = self.truth.hosts.iter().zip(&self.scenario.roles);
            hosts.all(|(host, role)| *role != Role::Target || host.is_protected() || !host.has_process())
        };
        let is_retired = rollout.state().is_retired();
        match rollout.state().phase() {
            phase if (phase == Phase::Completed || is_retired) && are_protected() && is_settled() => {
                return Ok(Some(End::Completed));
            }
            Phase::RolledBack
                if touched == 0
                    && !is_active
                    && is_settled()
                    && !self.invariants.may_activate(&self.truth) =>
            {
                return Ok(Some(End::RolledBack));
            }
            _ => {}
        }
        if let Some(horizon) = self.scenario.horizon {
            return Ok((self.truth.now >= horizon).then_some(End::Unfinished));
        }
        Invariant::Liveness.require(self.truth.now < self.calm_from + TIMEOUT, || stuck(rollout))?;
        Ok(None)
    }
}

fn stuck(rollout: &Rollout) -> String {
    let status = rollout.status();
    let blockers: String =
        status.blockers.iter().take(3).flat_map(|blocker| ["; ".to_owned(), blocker.to_string()]).collect();
    format!(
        "the rollout stays {:?} with {} of {} nodes{blockers}",
        status.summary, status.patched, status.targets
    )
}
