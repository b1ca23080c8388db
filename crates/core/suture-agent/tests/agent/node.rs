//! A simulated node of a fleet. Operations and jobs take time, and the agent sees only what it looks at.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use suture_agent::member::{
    Assignments, Baseline, Checkpoint, DataJob, DataResult, Event, Member, Questions, Task, bundle_file,
};
use suture_agent::{
    Agent, Bundle, DataBoundary, Effect, End, Goal, Input, Memory, Outcome, PatchState, Process, Refusal,
    Settings, SwitchOn, Verdict,
};
use suture_fleet_api::exposure::ProcessGroup;
use suture_fleet_api::node::{Assignment, PatchReport};
use suture_patch::{Heeded, Told};
use suture_rollout::{Desired, Generation, Membership, Observed, Order};

use crate::deltas::delta;
use crate::program::{Program, signers};

pub(crate) const SERVER: &str = "[server]\nurls = ['https://127.0.0.1:1']\nca = 'ca.pem'\n";

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    FullDisk,
    NoDownloads,
    RefusesApply,
    RefusesRevert,
    FailedCheck,
    FailedJob,
    ChangedPath,
    NoSocket,
    NoSupport,
    /// Questions about groups and hand-overs get no answer.
    SlowMember,
}

pub(crate) struct Node {
    agent: Agent,
    member: Member,
    settings: Settings,
    now: Duration,
    pending: VecDeque<Task>,
    stored: (String, Memory),
    marks: BTreeSet<String>,
    /// The bundles `a` to `e`, all for one build. `c` is based on `a`, `b` contains both, `d` is independent
    /// of all, and `e` changes the function of `a` in another way.
    pub(crate) bundles: Vec<Bundle>,
    pub(crate) processes: BTreeMap<i32, Process>,
    pub(crate) faults: BTreeSet<Fault>,
    /// The operations and jobs so far.
    pub(crate) done: Vec<String>,
    /// The reports after each event.
    pub(crate) reports: Vec<PatchReport>,
    /// The process 1 as a member of a chain, and the requests that it has got.
    pub(crate) program: Box<Program>,
    pub(crate) asked: Vec<String>,
    /// What each process was told last, and the height of the member, if the server decides.
    pub(crate) told: BTreeMap<i32, Told>,
    pub(crate) height: u64,
    /// The questions that a slow member has left open.
    pub(crate) tickets: Vec<u64>,
}

fn bundle(name: &str) -> Bundle {
    let (bases, changes) = match name {
        "a" => (&[][..], "f=1"),
        "b" => (&[][..], "f=1 g=1 h=1"),
        "c" => (&["a"][..], "h=1"),
        "d" => (&[][..], "k=1"),
        _ => (&[][..], "f=2"),
    };
    let delta = delta(name, ("old", name), bases, changes);
    let digest = name.repeat(64);
    Bundle {
        file: bundle_file(&digest),
        digest,
        deltas: vec![delta],
        verdict: Verdict::Allowed,
        data: DataBoundary::default(),
        method: suture_patch::Method::Live,
        switch_on: SwitchOn::Stages,
    }
}

/// The first letter of a rollout's name is its bundle. The serial 0 means no order.
pub(crate) fn assignment(&(rollout, serial, desired): &(&str, u64, Desired)) -> Assignment {
    let order = Order { generation: Generation { serial, ..Generation::default() }, desired };
    Assignment {
        yields: false,
        activation: None,
        rescue: false,
        rollout: rollout.to_owned(),
        bundle: rollout[..1].repeat(64),
        statements: "0".repeat(64),
        order: (serial > 0).then_some(order),
    }
}

fn settings(rule: &str) -> Settings {
    Settings::parse(&format!("version = 1\n{SERVER}[[patch]]\nbundle = '*'\nnames = ['web']\n{rule}"))
        .unwrap()
}

impl Node {
    /// A node with the process 1. `rule` continues its `[[patch]]`.
    pub(crate) fn new(rule: &str) -> Self {
        let mut agent = Agent::default();
        let mut node = Self {
            member: Member::new(Assignments::new("fleet"), &mut agent),
            agent,
            settings: settings(rule),
            now: Duration::ZERO,
            pending: VecDeque::new(),
            stored: (Assignments::new("fleet").to_json(), Memory::default()),
            marks: BTreeSet::new(),
            bundles: ["a", "b", "c", "d", "e"].map(bundle).into(),
            processes: BTreeMap::new(),
            faults: BTreeSet::new(),
            done: Vec::new(),
            reports: Vec::new(),
            program: Box::new(Program::new()),
            asked: Vec::new(),
            told: BTreeMap::new(),
            height: 1,
            tickets: Vec::new(),
        };
        node.restart();
        node.start(1, "web", "old");
        node
    }

    pub(crate) fn restart(&mut self) {
        self.pending.clear();
        self.agent = Agent::new(self.stored.1.clone());
        let assignments = Assignments::parse(&self.stored.0, "fleet", |bundle| self.marks.contains(bundle));
        self.member = Member::new(assignments.unwrap(), &mut self.agent);
        self.input(Input::Settings(self.settings.clone()));
        self.give(Event::Trust(Ok(signers(""))));
        assert_eq!(self.member.report(&self.agent), None);
        self.execute(Task::Survey);
    }

    pub(crate) fn configure(&mut self, rule: &str) {
        self.settings = settings(rule);
        self.input(Input::Settings(self.settings.clone()));
    }

    pub(crate) fn process_groups(&self) -> Vec<ProcessGroup> {
        self.member.processes(&self.agent)
    }

    pub(crate) fn status(&self) -> suture_agent::Status {
        self.agent.status()
    }

    pub(crate) fn groups(&self) -> Vec<Membership> {
        self.member.groups()
    }

    pub(crate) fn start(&mut self, pid: i32, name: &str, build: &str) {
        let (name, builds) = (name.to_owned(), vec![build.to_owned()]);
        let process = Process {
            pid,
            program: name.clone(),
            name,
            units: Vec::new(),
            builds,
            patches: Vec::new(),
            old_code: Vec::new(),
            main: String::new(),
            user: 0,
            origin: suture_agent::Origin::default(),
        };
        self.processes.insert(pid, process.clone());
        self.input(Input::Seen(vec![process]));
    }

    pub(crate) fn set_old_code(&mut self, pid: i32, old_code: Option<&str>) {
        let of_patch = old_code.map(|code| (self.processes[&pid].patches[0].0.clone(), code.to_owned()));
        let unrelated = ("another patch".to_owned(), "main runs only at startup".to_owned());
        let old_code = [unrelated].into_iter().chain(of_patch).collect();
        let process = Process { old_code, ..self.processes[&pid].clone() };
        self.processes.insert(pid, process.clone());
        self.input(Input::Seen(vec![process]));
    }

    /// The agent is not told of a fork.
    pub(crate) fn fork(&mut self, parent: i32, pid: i32) {
        self.processes.insert(pid, Process { pid, ..self.processes[&parent].clone() });
    }

    pub(crate) fn crash(&mut self, pid: i32) {
        self.processes.remove(&pid);
        self.input(Input::Ended { pid, end: End::Crashed("signal 11".to_owned()) });
    }

    pub(crate) fn send(&mut self, assignments: Vec<Assignment>) {
        self.give(Event::Desired(assignments));
        if !self.faults.contains(&Fault::NoDownloads) {
            self.input(Input::Catalog(self.bundles.clone()));
            for files in self.member.assignments().files() {
                self.give(Event::Fetched(files, Ok(())));
            }
        }
    }

    pub(crate) fn order(&mut self, orders: &[(&str, u64, Desired)]) {
        self.send(orders.iter().map(assignment).collect());
        self.pass(0);
    }

    /// Finishes all work, and lets time pass.
    pub(crate) fn pass(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        loop {
            self.work(1000);
            assert_eq!(self.pending, [], "the agent comes to rest");
            let next = self.agent.wake(self.now).into_iter().chain(self.member.wake(self.now)).min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            self.now = next;
            self.input(Input::Tick);
        }
        self.now = end;
    }

    pub(crate) fn work(&mut self, tasks: usize) {
        for _ in 0..tasks {
            let Some(task) = self.pending.pop_front() else { return };
            self.execute(task);
        }
    }

    pub(crate) fn find(&self, rollout: &str) -> Option<PatchReport> {
        self.member.report(&self.agent)?.into_iter().find(|report| report.rollout == rollout)
    }

    pub(crate) fn report(&self, rollout: &str) -> PatchReport {
        self.find(rollout).unwrap()
    }

    pub(crate) fn state(&self, rollout: &str) -> (u64, Observed) {
        let report = self.report(rollout);
        (report.generation.serial, report.observed)
    }

    #[track_caller]
    pub(crate) fn assert_error(&self, rollout: &str, text: &str) {
        let report = self.report(rollout);
        assert!(report.error.as_ref().is_some_and(|error| error.contains(text)), "{report:?}");
    }

    /// The patches that are on in a process.
    pub(crate) fn running(&self, pid: i32) -> String {
        let patches = self.processes[&pid].patches.iter().filter(|(_, state)| *state == PatchState::On);
        patches.map(|(id, _)| id.as_str()).collect()
    }

    fn input(&mut self, input: Input) {
        self.give(Event::Local(input));
    }

    pub(crate) fn give(&mut self, event: Event) {
        for task in self.member.step(&mut self.agent, event, self.now) {
            match task {
                Task::Store => self.store(),
                Task::Local(Effect::Remember) => self.stored.1 = self.agent.memory().clone(),
                Task::Local(Effect::Tell(_)) => {}
                Task::Survey if self.pending.contains(&task) => {}
                task => self.pending.push_back(task),
            }
        }
        self.reports.extend(self.member.report(&self.agent).unwrap_or_default());
    }

    fn store(&mut self) {
        let on = self.member.assignments().bundles().filter(|(_, is_on)| *is_on);
        let on: BTreeSet<String> = on.map(|(bundle, _)| bundle.to_owned()).collect();
        if self.faults.contains(&Fault::FullDisk) {
            self.marks.retain(|mark| on.contains(mark));
        } else {
            (self.stored.0, self.marks) = (self.member.assignments().to_json(), on);
        }
        self.give(Event::Stored(self.unless(&Fault::FullDisk, "the disk is full")));
    }

    fn unless(&self, fault: &Fault, why: &str) -> Result<(), String> {
        if self.faults.contains(fault) { Err(why.to_owned()) } else { Ok(()) }
    }

    pub(crate) fn execute(&mut self, task: Task) {
        match task {
            Task::Survey => {
                self.input(Input::Seen(self.processes.values().cloned().collect()));
                self.give(Event::Surveyed);
            }
            Task::Local(Effect::Look(pids)) => {
                self.input(Input::Seen(
                    pids.iter().filter_map(|pid| self.processes.get(pid)).cloned().collect(),
                ));
            }
            Task::Local(Effect::Operate(order)) => {
                let outcome = |pid: &i32| {
                    let why = self.operate(*pid, &order.bundle[..1], order.goal).err();
                    Outcome::new(*pid, why.map(|why| Refusal { code: why.clone(), why, help: None }))
                };
                let outcomes = order.pids.iter().map(outcome).collect();
                self.give(Event::Paused { order: order.id, micros: 7 });
                self.input(Input::Operated { order: order.id, outcomes });
            }
            Task::Local(Effect::Check { bundle, check, .. }) => {
                self.input(Input::Checked {
                    bundle,
                    check,
                    answer: self.unless(&Fault::FailedCheck, "no answer"),
                });
            }
            Task::Data(bundle, job) => {
                let result = self.unless(&Fault::FailedJob, "the job failed").map(|()| self.job(job));
                self.give(Event::Data { bundle, result });
            }
            Task::Discard(_) => self.done.push("discard".to_owned()),
            Task::Discover(ticket, _) if self.faults.contains(&Fault::SlowMember) => {
                self.tickets.push(ticket);
            }
            Task::Discover(ticket, group) => {
                let seen = Membership { group: group.name, caught_up: true, ..Membership::default() };
                self.give(Event::Discovered(
                    ticket,
                    self.unless(&Fault::NoSocket, "no socket").map(|()| seen),
                ));
            }
            Task::HandOver(_) if self.faults.contains(&Fault::SlowMember) => {}
            Task::HandOver(_) => {
                let result = self.unless(&Fault::FailedJob, "no successor");
                self.done.extend(result.is_ok().then(|| "hand over".to_owned()));
                self.give(Event::HandedOver(result.map(|()| vec!["handed over".to_owned()])));
            }
            Task::Ask(bundle, questions) => self.ask(bundle, &questions),
            Task::Tell(bundle, telling) => {
                self.told.extend(telling.pids.iter().map(|pid| (*pid, telling.told())));
                let heeded = |pid: &i32| Some(Heeded { is_on: !self.running(*pid).is_empty(), passed: 0 });
                let standing =
                    telling.standing(self.height, &telling.pids.iter().map(heeded).collect::<Vec<_>>());
                self.give(Event::Answered(
                    bundle,
                    vec![vec![Ok(suture_activation::Reply::Standing(standing))]],
                ));
            }
            other => unreachable!("{other:?}"),
        }
    }

    fn ask(&mut self, bundle: String, questions: &Questions) {
        let running = if self.faults.contains(&Fault::NoSupport) { String::new() } else { self.running(1) };
        let mut replies = Vec::new();
        for request in &questions.requests {
            self.asked.push(request.to_string());
            if request.to_string().starts_with("call-off") {
                self.done.push("call-off".to_owned());
            }
            replies.push(
                self.unless(&Fault::NoSocket, "no socket").map(|()| self.program.answer(*request, &running)),
            );
        }
        self.give(Event::Answered(bundle, vec![replies]));
    }

    /// Refuses what a real process refuses: patches in the wrong order.
    fn operate(&mut self, pid: i32, id: &str, goal: Goal) -> Result<(), String> {
        let mut patches = self.processes.get(&pid).ok_or("gone")?.patches.clone();
        patches.retain(|(other, _)| other != id);
        let independent = self.agent.bundle(&id.repeat(64)).unwrap().independent();
        let beside: Vec<_> = patches.extract_if(.., |(other, _)| independent.contains(other)).collect();
        let verb = match goal {
            Goal::Apply { dark, replace } => {
                self.unless(&Fault::RefusesApply, "busy")?;
                let bases = if id == "c" { vec![("a".to_owned(), PatchState::On)] } else { Vec::new() };
                patches.retain(|patch| !replace || bases.contains(patch));
                (patches == bases).then_some(()).ok_or("order")?;
                patches.push((id.to_owned(), if dark { PatchState::Off } else { PatchState::On }));
                if dark { "dark" } else { "apply" }
            }
            _ if id == "a" && !patches.is_empty() => return Err("order".to_owned()),
            Goal::Off => {
                patches.push((id.to_owned(), PatchState::Off));
                "off"
            }
            Goal::Revert => self.unless(&Fault::RefusesRevert, "busy").map(|()| "revert")?,
        };
        self.processes.get_mut(&pid).unwrap().patches = [beside, patches].concat();
        self.done.push(format!("{verb} {id}"));
        Ok(())
    }

    fn job(&mut self, job: DataJob) -> DataResult {
        match job {
            DataJob::Save(scopes, paths, _) => {
                self.done.push("save".to_owned());
                let checkpoints = scopes
                    .into_keys()
                    .map(|scope| Checkpoint { scope, digest: "1".to_owned(), voting_state: Vec::new() })
                    .collect();
                let untouched = paths.into_iter().map(|path| (path, String::new())).collect();
                DataResult::Saved(Baseline { checkpoints, untouched }, vec!["saved".to_owned()])
            }
            DataJob::Compare(paths) => DataResult::Compared(
                paths.into_keys().filter(|_| self.faults.contains(&Fault::ChangedPath)).collect(),
            ),
            DataJob::Restore(_) => {
                self.done.push("restore".to_owned());
                DataResult::Restored
            }
        }
    }
}
