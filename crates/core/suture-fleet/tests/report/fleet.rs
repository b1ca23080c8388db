//! A rollout whose nodes confirm each order after one second, and its log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use suture_fleet::report::Logged;
use suture_fleet_api::act::{Act, Command, Steering};
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_rollout::judge::Verdict;
use suture_rollout::{
    Action, Class, Desired, Event, Gate, Input, Labels, Node, Observed, Plan, Report, Request, Rollout,
    Scope, Signed, Stage,
};

pub(crate) struct Fleet {
    pub(crate) log: Vec<Logged>,
    /// The nodes that report.
    pub(crate) online: BTreeSet<String>,
    /// The node on which the patch can't be applied.
    pub(crate) broken: &'static str,
    pub(crate) verdict: Verdict,
    rollout: Rollout,
    now: Timestamp,
}

/// One node, half of them, then all. Each stage soaks for five seconds.
pub(crate) fn plan() -> Plan {
    let stage = |scope| Stage { scope, soak: Duration::from_secs(5), needs_approval: false, is_dark: false };
    Plan {
        method: suture_rollout::Method::Live,
        after: None,
        bundle: "b".repeat(64),
        class: Class::Local,
        activation: None,
        groups: BTreeMap::new(),
        parent: None,
        labels: Labels::from([("service".to_owned(), "web".to_owned())]),
        stages: [Scope::Count(1), Scope::Percent(50), Scope::Percent(100)].map(stage).to_vec(),
        gates: BTreeMap::from([(
            "errors".to_owned(),
            Gate { action: Action::RollBack, needs_control: true },
        )]),
        windows: Vec::new(),
        emergency_soak: None,
        deadline: None,
        max_unavailable: 4,
        group_limits: BTreeMap::new(),
        attempts: 1,
        attempt_timeout: Duration::from_mins(1),
        fresh_for: Duration::from_secs(15),
        missing_data: (Duration::from_secs(20), Action::Hold),
        gone_after: None,
    }
}

impl Fleet {
    /// The nodes are `web-0` and so on, and one that is outside the plan.
    pub(crate) fn started(plan: Plan, nodes: usize) -> Self {
        let mut fleet = Self {
            log: Vec::new(),
            online: BTreeSet::new(),
            broken: "",
            verdict: Verdict::Pass("the canary has no more errors".to_owned()),
            rollout: Rollout::new(plan.clone(), TimeZoneDatabase::none()).unwrap(),
            now: "2026-03-01T11:59:57Z".parse().unwrap(),
        };
        let (by, title) = ("ann".to_owned(), "Check the length of a header".to_owned());
        fleet.record(Record::Uploaded { by, bundle: plan.bundle.clone(), statements: String::new(), title });
        fleet.note(RolloutRecord::Created(Box::new(plan)));
        fleet.tell(Input::Join(Node { name: "database".to_owned(), ..Node::default() }));
        (0..nodes).for_each(|number| fleet.join(&format!("web-{number}")));
        fleet.run(3);
        fleet.ask(Steering::Start, Request::Start, "");
        fleet
    }

    pub(crate) fn join(&mut self, name: &str) {
        self.online.insert(name.to_owned());
        self.tell(Input::Join(Node { name: name.to_owned(), labels: plan().labels, ..Node::default() }));
    }

    pub(crate) fn ask(&mut self, steering: Steering, request: Request, reason: &str) {
        let (by, reason) = ("cleo".to_owned(), reason.to_owned());
        let command = Command::Steer { rollout: "fix".to_owned(), request: steering };
        let act = Act { id: String::new(), reason: reason.clone(), command, signature: None };
        self.record(Record::Acted { by: by.clone(), role: "commander".to_owned(), act });
        self.tell(Input::Request(Signed { by, reason, request }));
    }

    pub(crate) fn run(&mut self, seconds: usize) {
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            for (node, number) in self.online.clone().into_iter().zip(0..) {
                self.obey(node, 100 + number * 10 % 900);
            }
            self.tell(Input::Verdict("errors".to_owned(), self.verdict.clone()));
            self.tell(Input::Tick);
        }
    }

    fn obey(&mut self, node: String, pause_us: u32) {
        let order = self.rollout.state().order(&node).unwrap_or_default();
        let observed = match order.desired {
            Desired::On if node != self.broken => Observed::On,
            Desired::Dark => Observed::Dark,
            _ => Observed::Removed,
        };
        let report = Report {
            sequence: self.now.as_second() as u64,
            generation: order.generation,
            observed,
            can_roll_back: true,
            error: (node == self.broken).then(|| "a thread is busy".to_owned()),
            ..Report::default()
        };
        if let Some(Event::Confirmed(_)) = self.tell(Input::Report(node.clone(), report)).first() {
            self.note(RolloutRecord::Operated {
                node,
                desired: order.desired,
                pause_us: Some(pause_us),
                notes: Vec::new(),
            });
        }
    }

    pub(crate) fn tell(&mut self, input: Input) -> Vec<Event> {
        let events = self.rollout.step(self.now, input).unwrap();
        for event in &events {
            if let (Event::StageStarted(1..) | Event::Completed, Verdict::Pass(text)) =
                (event, self.verdict.clone())
            {
                self.note(RolloutRecord::Judged { gate: "errors".to_owned(), text });
            }
            self.note(RolloutRecord::Event(event.clone()));
        }
        events
    }

    fn note(&mut self, record: RolloutRecord) {
        self.record(Record::Rollout("fix".to_owned(), record));
    }

    pub(crate) fn record(&mut self, record: Record) {
        self.log.push(Logged { index: self.log.len() as u64, at: self.now, record });
    }

    pub(crate) fn report(&self) -> suture_fleet::report::Report {
        suture_fleet::report::report("fix", &self.log, true).unwrap()
    }
}

/// Ten nodes. The gate fails in second 11, when five have the patch.
pub(crate) fn bad_patch() -> Fleet {
    let mut fleet = Fleet::started(plan(), 10);
    fleet.run(10);
    let (command, why) = ("promote".to_owned(), "it needs the role commander".to_owned());
    fleet.record(Record::Refused {
        by: Some("rob".to_owned()),
        command,
        rollout: Some("fix".to_owned()),
        why,
    });
    fleet.verdict = Verdict::Fail("the canary has 3 times the errors".to_owned());
    fleet.run(10);
    fleet
}
