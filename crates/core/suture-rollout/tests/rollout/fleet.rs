//! A fleet in simulated time: agents that follow orders, a gate, and the log of events.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use suture_rollout::judge::Verdict;
use suture_rollout::{
    Action, Blocker, Class, Desired, Event, Gate, Input, Membership, Node, Observed, Order, Peer, Plan,
    Point, Progress, Quorum, Readiness, Refusal, Report, Request, Rollout, Scope, Signed, Stage, Standing,
    Summary,
};

use crate::invariants::Invariants;

pub(crate) const GATE: &str = "errors";
pub(crate) const GROUP: &str = "chain";

pub(crate) fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// One node, half of them, then all.
pub(crate) fn plan() -> Plan {
    let stage = |scope| Stage { scope, soak: seconds(10), needs_approval: false, is_dark: false };
    Plan {
        method: suture_rollout::Method::Live,
        after: None,
        bundle: "ab".repeat(32),
        class: Class::Local,
        activation: None,
        groups: BTreeMap::new(),
        parent: None,
        labels: node(0).labels,
        stages: [Scope::Count(1), Scope::Percent(50), Scope::Percent(100)].map(stage).into(),
        gates: [(GATE.into(), Gate { action: Action::RollBack, needs_control: false })].into(),
        windows: Vec::new(),
        emergency_soak: None,
        deadline: None,
        max_unavailable: 2,
        group_limits: BTreeMap::new(),
        attempts: 2,
        attempt_timeout: seconds(8),
        fresh_for: seconds(3),
        missing_data: (seconds(30), Action::Tell),
        gone_after: None,
    }
}

pub(crate) fn node(number: usize) -> Node {
    Node {
        name: format!("n{number}"),
        labels: [("service".into(), "redis".into())].into(),
        ..Node::default()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Agent {
    order: Order,
    pub(crate) report: Report,
    pub(crate) away: bool,
    /// Whether it reports, and takes no orders.
    pub(crate) hangs: bool,
    /// Whether applying leaves it half patched.
    pub(crate) fails: bool,
    standing: Standing,
    /// What it says about the activation, whatever is true.
    pub(crate) lie: Option<Readiness>,
}

impl Agent {
    pub(crate) fn receive(&mut self, order: Order) {
        if order.generation > self.order.generation && !self.hangs {
            self.order = order;
        }
    }

    /// Each node decides alone here. Real ones count their readiness in the chain.
    fn follow(&mut self, point: Option<Point>, height: u64) {
        let own = &mut self.standing;
        own.position = height;
        if own.readiness == Readiness::Committed && own.at <= Some(height) {
            own.readiness = Readiness::Active;
        }
        if let Some(point) = point.filter(|_| !self.hangs && own.readiness != Readiness::Active) {
            own.at = Some(point.at);
            own.readiness = match point.progress {
                Progress::CallingOff | Progress::CalledOff => Readiness::CalledOff,
                _ if self.report.observed != Observed::On => Readiness::Unarmed,
                Progress::Arming => Readiness::Armed,
                Progress::Committed | Progress::Decided | Progress::Active => Readiness::Committed,
            };
        }
        self.report.activation = Some(Standing { readiness: self.lie.unwrap_or(own.readiness), ..*own });
    }

    pub(crate) fn work(&mut self) -> Report {
        self.report.observed = match (self.order.desired, self.report.observed) {
            (_, unchanged) if self.order == Order::default() => unchanged,
            (Desired::On, _) if self.fails => Observed::Partial,
            (Desired::On, _) => Observed::On,
            (Desired::Dark, _) => Observed::Dark,
            (Desired::Removed, _) | (Desired::Off, Observed::Removed) => Observed::Removed,
            (Desired::Off, _) => Observed::Off,
        };
        self.report.error = self.fails.then(|| "busy".into());
        self.report.generation = self.order.generation;
        self.report.sequence += 1;
        self.report.clone()
    }
}

pub(crate) struct Fleet {
    first_plan: Plan,
    invariants: Invariants,
    pub(crate) rollout: Rollout,
    /// The events of each step that had some.
    pub(crate) log: Vec<Vec<Event>>,
    pub(crate) agents: BTreeMap<String, Agent>,
    pub(crate) verdict: Option<Verdict>,
    pub(crate) now: Timestamp,
    /// Rises each second.
    pub(crate) height: u64,
}

impl Fleet {
    pub(crate) fn new(plan: Plan, nodes: impl IntoIterator<Item = Node>) -> Self {
        let mut fleet = Self {
            rollout: Rollout::new(plan.clone(), jiff::tz::db().clone()).unwrap(),
            first_plan: plan,
            invariants: Invariants::default(),
            log: Vec::new(),
            agents: BTreeMap::new(),
            verdict: Some(Verdict::Pass("fine".into())),
            now: "2026-01-05T12:00Z".parse().unwrap(),
            height: 0,
        };
        nodes.into_iter().for_each(|node| fleet.join(node));
        fleet
    }

    /// A started rollout over six nodes.
    pub(crate) fn started(plan: Plan) -> Self {
        let mut fleet = Self::new(plan, (0..6).map(node));
        fleet.ask(Request::Start).unwrap();
        fleet
    }

    /// Nodes that have reported their seats in one group, where node `n0` is the member `m0`.
    pub(crate) fn grouped(plan: Plan, quorum: Quorum, powers: &[u64]) -> Self {
        let mut fleet = Self::new(plan, (0..powers.len()).map(node));
        fleet.seat_all(quorum, powers);
        fleet.run(1);
        fleet
    }

    /// Makes all members healthy followers.
    pub(crate) fn seat_all(&mut self, quorum: Quorum, powers: &[u64]) {
        let peers = powers
            .iter()
            .zip(0..)
            .map(|(&power, number)| (format!("m{number}"), Peer { power, is_up: Some(true) }));
        let view = Membership {
            group: GROUP.into(),
            quorum,
            peers: peers.collect(),
            caught_up: true,
            ..Membership::default()
        };
        for (name, agent) in &mut self.agents {
            agent.away = false;
            agent.report.groups = [Membership { member: name.replace('n', "m"), ..view.clone() }].into();
        }
    }

    pub(crate) fn edit_view(&mut self, name: &str, edit: impl FnOnce(&mut Membership)) {
        edit(&mut std::sync::Arc::make_mut(&mut self.agent(name).report.groups)[0]);
    }

    pub(crate) fn join(&mut self, node: Node) {
        let report = &mut self.agents.entry(node.name.clone()).or_default().report;
        (report.can_roll_back, report.has_process) = (true, true);
        self.step(Input::Join(node)).unwrap();
    }

    pub(crate) fn agent(&mut self, name: &str) -> &mut Agent {
        self.agents.get_mut(name).unwrap()
    }

    pub(crate) fn step(&mut self, input: Input) -> Result<(), Refusal> {
        let told = input.clone();
        let events = self.rollout.step(self.now, input)?;
        self.invariants.check(self.rollout.state().plan(), self.now, &told, &events);
        self.log.extend(Some(events).filter(|events| !events.is_empty()));
        Ok(())
    }

    pub(crate) fn ask(&mut self, request: Request) -> Result<(), Refusal> {
        let before = self.rollout.state().clone();
        let result =
            self.step(Input::Request(Signed { by: "commander".into(), reason: "drill".into(), request }));
        assert!(result.is_ok() || before == *self.rollout.state(), "a refusal changed the state");
        result
    }

    pub(crate) fn tick(&mut self) {
        self.now += seconds(1);
        if let Some(verdict) = self.verdict.clone() {
            self.step(Input::Verdict(GATE.into(), verdict)).unwrap();
        }
        self.step(Input::Tick).unwrap();
    }

    /// Lets seconds pass in which no message is lost.
    pub(crate) fn run(&mut self, count: u32) {
        for _ in 0..count {
            let mut reports = Vec::new();
            self.height += 1;
            for (name, agent) in self.agents.iter_mut().filter(|(_, agent)| !agent.away) {
                agent.receive(self.rollout.state().order(name).unwrap_or_default());
                agent.follow(self.rollout.state().point(), self.height);
                reports.push(Input::Report(name.clone(), agent.work()));
            }
            for report in reports {
                self.step(report).unwrap();
            }
            self.tick();
        }
    }

    /// Returns the simulated seconds that it took.
    #[track_caller]
    pub(crate) fn until(&mut self, reached: impl Fn(&Self) -> bool) -> u32 {
        for second in 0..1000 {
            if reached(self) {
                return second;
            }
            self.run(1);
        }
        panic!("stuck: {:?}", self.rollout.status());
    }

    #[track_caller]
    pub(crate) fn reach(&mut self, summary: Summary) -> u32 {
        self.until(|fleet| fleet.summary() == summary)
    }

    #[track_caller]
    pub(crate) fn reach_soak(&mut self, stage: usize) {
        self.until(|fleet| {
            matches!(fleet.summary(), Summary::Soaking(_)) && fleet.rollout.status().stage == stage
        });
    }

    /// Lets a long time pass, after which the rollout must wait as described.
    #[track_caller]
    pub(crate) fn waits(&mut self, summary: Summary, blockers: &[Blocker], patched: &str) {
        self.run(100);
        let status = self.rollout.status();
        assert_eq!((status.summary, &status.blockers[..], &self.patched()[..]), (summary, blockers, patched));
    }

    pub(crate) fn summary(&self) -> Summary {
        self.rollout.status().summary
    }

    /// The nodes that really have any part of the patch.
    pub(crate) fn patched(&self) -> String {
        let agents = self.agents.iter().filter(|(_, agent)| agent.report.observed != Observed::Removed);
        agents.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ")
    }

    pub(crate) fn orders(&self, name: &str) -> Vec<Desired> {
        let desired = |event: &Event| match event {
            Event::Ordered(node, order) if node == name => Some(order.desired),
            _ => None,
        };
        self.log.iter().flatten().filter_map(desired).collect()
    }

    /// Starts the server again from the stored log, of which the last `lost` steps are missing.
    pub(crate) fn restart(&mut self, lost: usize) {
        self.log.truncate(self.log.len().saturating_sub(lost));
        let stored = serde_json::to_vec(&(&self.first_plan, self.log.concat())).unwrap();
        let (plan, events): (Plan, Vec<Event>) = serde_json::from_slice(&stored).unwrap();
        let rollout = Rollout::replay(plan, jiff::tz::db().clone(), &events).unwrap();
        if lost == 0 {
            assert_eq!(rollout.state(), self.rollout.state());
        }
        (self.rollout, self.invariants) = (rollout, Invariants::after(&events));
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.restart(0);
        }
    }
}
