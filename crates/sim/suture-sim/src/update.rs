//! Carries out a full update, second by second, with the logic of the real rollout and real agents.

mod machine;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use suture_fleet::gates::PlanFile;
use suture_rollout::{
    Event, Input, Membership, Node, Peer, Phase, Plan, Quorum, Request, Rollout, Signed, Summary, Term,
};

use self::machine::{BUNDLE, Machine, Version};
use crate::scenario::{Millis, Mishap, SECOND, Update};
use crate::trace::Trace;
use crate::violation::{Checked, Invariant};

/// By this second, each rollout has ended or is held.
const END: u64 = 900;
const GROUP: &str = "store";

struct World<'a> {
    script: &'a Update,
    plan: Plan,
    rollout: Rollout,
    log: Vec<Event>,
    machines: Vec<Machine>,
    second: u64,
    /// Whether the new version has crashed after its order. That may take a member that can't be spared.
    has_crashed: bool,
}

/// Runs the update. It begins at `now`, and moves that on.
pub(crate) fn run(script: &Update, now: &mut Millis, trace: &mut Trace) -> Checked {
    let mut world = World::new(script);
    trace.tell(*now, || Some("the full update begins".to_owned()));
    let calm_from = script.mishaps.last().map_or(0, |(second, ..)| *second);
    while world.second < END && (world.second <= calm_from || !world.is_over()) {
        (*now, world.second) = (*now + SECOND, world.second + 1);
        let known = world.log.len();
        for (_, node, mishap) in
            script.mishaps.iter().filter(|(second, ..)| *second == world.second).collect::<Vec<_>>()
        {
            trace.tell(*now, || Some(format!("n{node}: {mishap:?}")));
            world.suffer(*node, *mishap);
        }
        world.work();
        for event in &world.log[known..] {
            trace.tell(*now, || Some(format!("{event:?}")));
        }
        trace.mix(world.log.len() as u64 ^ world.second << 32);
        world.check()?;
    }
    world.check_end()
}

impl<'a> World<'a> {
    fn new(script: &'a Update) -> Self {
        let text = format!(
            "version = 1\nattempts = 20\nmax_unavailable = {0}\ngroup_limits = {{ {GROUP} = {0} }}\n\
             [[stage]]\ncount = 1\nsoak = '5s'\n[[stage]]\npercent = 100\nsoak = '0s'\n",
            script.max_unavailable
        );
        let plan =
            PlanFile::parse(&text).expect("the plan is valid").for_method(script.method).plan(BUNDLE, None);
        let rollout = Rollout::new(plan.clone(), TimeZoneDatabase::none()).expect("the plan is valid");
        let machines =
            (0..script.nodes).map(|node| Machine::new(script.method, script.broken == Some(node))).collect();
        let mut world =
            Self { script, plan, rollout, log: Vec::new(), machines, second: 0, has_crashed: false };
        world.tell(Input::Lead(Term { epoch: 1, ..Term::default() }));
        for node in 0..script.nodes {
            world.tell(Input::Join(Node { name: format!("n{node}"), ..Node::default() }));
        }
        world.work();
        world.ask(Request::Start);
        world
    }

    fn tell(&mut self, input: Input) {
        let now = Timestamp::UNIX_EPOCH + Duration::from_secs(self.second);
        self.log.extend(self.rollout.step(now, input).unwrap_or_default());
    }

    fn ask(&mut self, request: Request) {
        self.tell(Input::Request(Signed { by: "operator".to_owned(), reason: String::new(), request }));
    }

    fn suffer(&mut self, node: usize, mishap: Mishap) {
        let machine = &mut self.machines[node];
        match mishap {
            Mishap::AgentRestart => machine.restart_agent(),
            Mishap::WorkerKilled => machine.kill_worker(),
            Mishap::InstallationFails => machine.fails_to_install = true,
            Mishap::CutOff(seconds) => machine.cut_off = seconds,
            Mishap::Crash => self.has_crashed |= machine.crash(),
            Mishap::RollBack => self.ask(Request::RollBack(0)),
            Mishap::ServerRestart => {
                self.rollout = Rollout::replay(self.plan.clone(), TimeZoneDatabase::none(), &self.log)
                    .expect("the log fits");
                self.tell(Input::Lead(Term { epoch: self.second + 1, ..Term::default() }));
            }
        }
    }

    fn takes_part(&self, machine: &Machine) -> bool {
        machine.uptime().is_some_and(|seconds| seconds >= self.script.catch_up)
    }

    fn membership(&self, node: usize) -> Membership {
        let peer = |(node, _)| (format!("n{node}"), Peer { power: 1, is_up: None });
        Membership {
            group: GROUP.to_owned(),
            member: format!("n{node}"),
            problem: self.machines[node].uptime().is_none().then(|| "it is down".to_owned()),
            quorum: Quorum::Majority,
            peers: self.machines.iter().enumerate().map(peer).collect::<BTreeMap<_, _>>(),
            caught_up: self.takes_part(&self.machines[node]),
            ..Membership::default()
        }
    }

    fn work(&mut self) {
        for node in 0..self.machines.len() {
            let name = format!("n{node}");
            if let Some(mut report) = self.machines[node].work(self.rollout.state().order(&name)) {
                report.groups = self.script.is_group.then(|| self.membership(node)).into_iter().collect();
                report.sequence = self.second + 1;
                self.tell(Input::Report(name, report));
            }
        }
        self.tell(Input::Tick);
    }

    fn is_over(&self) -> bool {
        let is_held = self.script.method.is_one_way() && self.rollout.state().alarms().next().is_some();
        (is_held || matches!(self.rollout.status().summary, Summary::Completed | Summary::RolledBack))
            && self.machines.iter().all(Machine::is_quiet)
    }

    fn check(&self) -> Checked {
        let count = |chosen: &dyn Fn(&Machine) -> bool| {
            self.machines.iter().filter(|machine| chosen(machine)).count()
        };
        let (away, down) =
            (count(&|machine| !self.takes_part(machine)), count(&|machine| machine.uptime().is_none()));
        let keeps_quorum = !self.script.is_group || 2 * away < self.machines.len();
        Invariant::Margin
            .require(keeps_quorum || self.has_crashed, || format!("{away} members are away for an update"))?;
        Invariant::Limits.require(down <= self.script.max_unavailable || self.has_crashed, || {
            format!("{down} services are down for an update")
        })?;
        let is_taken_back = matches!(self.rollout.state().phase(), Phase::RollingBack | Phase::RolledBack);
        let is_harmed = |machine: &Machine| {
            machine.has_run_new && (is_taken_back || machine.runs() == Some(Version::Old))
        };
        Invariant::Migration.require(!self.script.method.is_one_way() || count(&is_harmed) == 0, || {
            "a migration is rolled back".to_owned()
        })
    }

    fn check_end(&self) -> Checked {
        let (status, runs) =
            (self.rollout.status(), self.machines.iter().map(Machine::runs).collect::<Vec<_>>());
        let all_run = |version| runs.iter().all(|own| *own == Some(version));
        let has_alarm = self.rollout.state().alarms().next().is_some();
        let is_right = match status.summary {
            Summary::RolledBack => all_run(Version::Old),
            // After the completion only a person takes an update back, and a migration never.
            Summary::Completed => all_run(Version::New) || self.has_crashed && has_alarm,
            _ => self.script.method.is_one_way() && has_alarm,
        };
        Invariant::Liveness.require(is_right, || {
            format!("the update is {:?} ({:?}), and the nodes run {runs:?}", status.summary, status.blockers)
        })?;
        let updated = runs.iter().filter(|own| **own == Some(Version::New)).count();
        Invariant::Protection.require(status.patched <= updated, || {
            format!("{} nodes count as updated, and {updated} are", status.patched)
        })
    }
}
