//! The real agent's logic, with the world in place of its workers, its disk and its network.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use jiff::Timestamp;
use suture_agent::member::{Baseline, Checkpoint, DataJob, DataResult, Event, Inspected, Task, bundle_file};
use suture_agent::{
    Bundle, DataBoundary, Delta, Effect, End, Goal, Input, Outcome, PatchState, Process, Refusal, Settings,
    SwitchOn, Verdict,
};
use suture_fleet_api::act::{Act, Command, Steering, Terms};
use suture_fleet_api::exposure::{Finding, Protection};
use suture_fleet_api::node::Directive;
use suture_patch::Part;
use suture_rollout::{Order, Progress, Report};

use super::{Agent, Assignment};
use crate::host::{Code, Host};
use crate::people;
use crate::running::{self, Disk, Running, TASKS_MAX};
use crate::scenario::{Build, Millis, Patch, Scenario, Trouble};

const ROLLOUT: &str = "fix";
const VOTES: &str = "/votes";

static SETTINGS: LazyLock<Settings> = LazyLock::new(|| {
    running::settings(&format!(
        "[patch.checkpoint]\ncommand = ['save']\nrestore = ['restore']\n\
         [[group]]\nname = 'group-0'\nactivation = 'socket'\nvoting_state = ['{VOTES}']\n"
    ))
});

fn signed(role: &str, request: Steering) -> Act {
    let command = Command::Steer { rollout: ROLLOUT.to_owned(), request };
    people::signed(role, role.to_owned(), Timestamp::UNIX_EPOCH, command)
}

pub(super) struct Real<'a> {
    scenario: &'a Scenario,
    /// `None` until the agent has started.
    running: Option<Started>,
    inbox: Vec<Assignment>,
    /// What the last agent has left.
    disk: Disk,
    /// The voting state when the last checkpoint was made.
    checkpoint: u64,
}

struct Started {
    logic: Running,
    began: Millis,
    /// The process that it knows of.
    process: Option<u32>,
    has_fetched: bool,
    /// Whether its catalog says that the patch is refused.
    refuses: bool,
    /// The id and the process of its operation, and the result once there is one.
    operation: Option<(u64, i32, Option<bool>)>,
}

fn pid(process: u32) -> i32 {
    process as i32 + 100
}

fn processes(host: &Host) -> Vec<Process> {
    let patches = match host.code {
        Code::Absent => Vec::new(),
        Code::Dark => vec![("delta".to_owned(), PatchState::Off)],
        Code::On => vec![("delta".to_owned(), PatchState::On)],
    };
    let build = match host.build() {
        Build::Old => "old",
        Build::Fixed => "new",
        Build::Other => "other",
    };
    let (name, builds) = ("web".to_owned(), vec![build.to_owned()]);
    let process = Process {
        pid: pid(host.process),
        program: name.clone(),
        name,
        units: Vec::new(),
        builds,
        patches,
        old_code: Vec::new(),
        main: String::new(),
        user: 0,
        origin: suture_agent::Origin::default(),
    };
    host.has_process().then_some(process).into_iter().collect()
}

impl<'a> Real<'a> {
    pub(super) fn new(scenario: &'a Scenario) -> Self {
        Self { scenario, running: None, inbox: Vec::new(), disk: Disk::default(), checkpoint: 0 }
    }

    fn bundle(&self) -> Bundle {
        let (plan, text) = (&self.scenario.plan, str::to_owned);
        let part = Part { id: text("delta"), old: text("old"), new: text("new"), ..Part::default() };
        let delta = Delta::new(part, false);
        let is_refused =
            self.scenario.patch == Patch::Unapproved || self.running.as_ref().is_some_and(|own| own.refuses);
        let refused = Verdict::Refused { code: text("refused"), why: text("it is not approved"), help: None };
        Bundle {
            file: bundle_file(&plan.bundle),
            digest: plan.bundle.clone(),
            deltas: vec![delta],
            verdict: if is_refused { refused } else { Verdict::Allowed },
            data: DataBoundary { modifies: true, untouched: Vec::new() },
            method: suture_patch::Method::Live,
            switch_on: if plan.activation.is_some() {
                SwitchOn::Activation { refusal: None, decider: suture_rollout::Decider::Group }
            } else {
                SwitchOn::Stages
            },
        }
    }

    fn start(&mut self, now: Millis) {
        self.running = Some(Started {
            logic: Running::start(self.disk.clone(), &SETTINGS),
            began: now,
            process: None,
            has_fetched: false,
            refuses: false,
            operation: None,
        });
    }

    fn input(&mut self, input: Input) {
        self.give(Event::Local(input));
    }

    fn give(&mut self, event: Event) {
        if let Some(running) = &mut self.running {
            running.logic.give(event);
        }
    }

    fn receive(&mut self, Assignment { order, point }: Assignment) {
        let plan = &self.scenario.plan;
        let activation = plan.activation.clone().map(|activation| {
            let mut acts = Vec::new();
            if let Some(point) = point {
                let terms =
                    Terms { bundle: plan.bundle.clone(), activation: activation.clone(), at: point.at };
                acts.push(signed("commander", Steering::Arm(terms.clone())));
                let is_approved = matches!(point.progress, Progress::Committed | Progress::Active);
                acts.extend(is_approved.then(|| signed("approver", Steering::Activate(terms))));
            }
            Box::new(Directive { activation, point, acts })
        });
        self.give(Event::Desired(vec![suture_fleet_api::node::Assignment {
            yields: false,
            rollout: ROLLOUT.to_owned(),
            bundle: plan.bundle.clone(),
            statements: "0".repeat(64),
            order: (order != Order::default()).then_some(order),
            activation,
            rescue: false,
        }]));
        let Some(running) = self.running.as_mut().filter(|running| !running.has_fetched) else { return };
        running.has_fetched = true;
        let files = running.logic.member.assignments().files();
        self.input(Input::Catalog(vec![self.bundle()]));
        for files in files {
            self.give(Event::Fetched(files, Ok(())));
        }
    }

    /// Tells the agent what has happened to its operation and its process, and what time it is.
    fn notice(&mut self, host: &Host, now: Millis) -> Option<()> {
        let running = self.running.as_mut()?;
        running.logic.now = Duration::from_millis(now - running.began);
        let current = host.has_process().then_some(host.process);
        let known = std::mem::replace(&mut running.process, current);
        let is_decided_anew = std::mem::replace(&mut running.refuses, host.refuses_patch())
            != host.refuses_patch()
            && running.has_fetched;
        let ended = running.operation.take_if(|(_, _, result)| result.is_some());
        let is_due = running.logic.is_due();
        if let Some(process) = known.filter(|_| known != current) {
            let end = if host.crashed == known { End::Crashed("signal 11".to_owned()) } else { End::Well };
            self.input(Input::Ended { pid: pid(process), end });
        }
        if let Some((order, pid, result)) = ended {
            self.end_operation(order, pid, result == Some(true));
        }
        if is_decided_anew {
            self.input(Input::Catalog(vec![self.bundle()]));
        }
        if known != current {
            self.input(Input::Seen(processes(host)));
            let finding = Finding { state: Protection::Exposed, ..Finding::default() };
            let findings = BTreeMap::from([(self.scenario.plan.bundle.clone(), finding)]);
            let others = processes(host).into_iter().filter(|_| host.build() == Build::Other);
            let others = others.map(|process| Inspected { process, findings: findings.clone() });
            self.give(Event::Inventory(others.collect()));
        }
        is_due.then(|| self.input(Input::Tick))
    }

    fn end_operation(&mut self, order: u64, pid: i32, has_succeeded: bool) {
        let refusal = Refusal { code: "busy".to_owned(), why: "it is busy".to_owned(), help: None };
        let outcomes = vec![Outcome { pid, refusal: (!has_succeeded).then_some(refusal), pause_us: 0 }];
        self.input(Input::Operated { order, outcomes });
    }

    /// Returns the operation that the task begins.
    fn execute(&mut self, task: Task, host: &mut Host) -> Option<Code> {
        match task {
            Task::Survey => {
                self.input(Input::Seen(processes(host)));
                self.give(Event::Surveyed);
            }
            Task::Local(Effect::Look(_)) => self.input(Input::Seen(processes(host))),
            Task::Local(Effect::Operate(order))
                if host.has_process() && order.pids == [pid(host.process)] =>
            {
                self.running.as_mut()?.operation = Some((order.id, pid(host.process), None));
                return Some(match order.goal {
                    Goal::Apply { dark: false, .. } => Code::On,
                    Goal::Apply { dark: true, .. } => Code::Dark,
                    Goal::Off => host.code.min(Code::Dark),
                    Goal::Revert => Code::Absent,
                });
            }
            Task::Local(Effect::Operate(order)) => self.end_operation(order.id, *order.pids.first()?, false),
            Task::Data(bundle, job) => {
                let result = Ok(self.work_on_data(job, host));
                self.give(Event::Data { bundle, result });
            }
            Task::Ask(bundle, questions) => {
                let ask =
                    |request: &_| host.ask(*request).ok_or_else(|| "the program doesn't run".to_owned());
                self.give(Event::Answered(bundle, vec![questions.requests.iter().map(ask).collect()]));
            }
            // The settings have no check, preset or hand-over.
            Task::Local(_)
            | Task::Store
            | Task::Update(..)
            | Task::Discard(_)
            | Task::Discover(..)
            | Task::Tell(..)
            | Task::HandOver(_) => {}
        }
        None
    }

    /// A restore brings the old voting state back, unless the agent tells it to leave that alone.
    fn work_on_data(&mut self, job: DataJob, host: &mut Host) -> DataResult {
        match job {
            DataJob::Save(scopes, ..) => {
                self.checkpoint = host.voted;
                let checkpoint =
                    |scope| Checkpoint { scope, digest: "0".repeat(64), voting_state: Vec::new() };
                let checkpoints = scopes.into_keys().map(checkpoint).collect();
                DataResult::Saved(Baseline { checkpoints, ..Baseline::default() }, Vec::new())
            }
            DataJob::Compare(_) => DataResult::Compared(Vec::new()),
            DataJob::Restore(checkpoints) => {
                let spares = |checkpoint: &Checkpoint| {
                    checkpoint.voting_state.iter().any(|path| path == Path::new(VOTES))
                };
                if !checkpoints.iter().all(|(checkpoint, _)| spares(checkpoint)) {
                    host.voted = self.checkpoint;
                }
                DataResult::Restored
            }
        }
    }
}

impl Agent for Real<'_> {
    fn take(&mut self, assignment: Assignment) {
        self.inbox.push(assignment);
    }

    fn work(&mut self, host: &mut Host, now: Millis) -> Option<Code> {
        if host.operation.is_some() {
            return None;
        }
        if self.running.is_none() {
            self.start(now);
        }
        self.notice(host, now);
        for assignment in std::mem::take(&mut self.inbox) {
            self.receive(assignment);
        }
        for _ in 0..TASKS_MAX {
            let task = self.running.as_mut()?.logic.tasks.pop_front()?;
            if let Some(code) = self.execute(task, host) {
                return Some(code);
            }
        }
        None
    }

    fn operated(&mut self, has_succeeded: bool, _: Millis) {
        if let Some((_, _, result)) = self.running.as_mut().and_then(|running| running.operation.as_mut()) {
            *result = Some(has_succeeded);
        }
    }

    fn restart(&mut self) {
        if let Some(running) = self.running.take() {
            self.disk = running.logic.disk;
        }
        self.inbox.clear();
    }

    fn report(&self, host: &Host) -> Option<Report> {
        let running = &self.running.as_ref()?.logic;
        let patch = running.member.report(&running.agent)?.pop().unwrap_or_default();
        Some(Report {
            generation: patch.generation,
            observed: patch.observed,
            can_roll_back: patch.ready && !host.has(Trouble::NoWayBack),
            error: patch.error,
            harm: patch.harm,
            has_process: patch.processes > 0,
            is_fixed: patch.fixed,
            other_build: patch.other_build,
            build: patch.build,
            activation: patch.activation,
            ..Report::default()
        })
    }
}
