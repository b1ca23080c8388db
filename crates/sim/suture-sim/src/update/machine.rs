//! A machine with the real agent's logic, a service, and a model of the worker that installs.

use std::collections::VecDeque;
use std::time::Duration;

use suture_agent::member::{Event, Task, UpdateResult, UpdateStep, bundle_file};
use suture_agent::{Bundle, DataBoundary, Delta, End, Input, Origin, Process, Settings, SwitchOn, Verdict};
use suture_fleet_api::node::Assignment;
use suture_patch::{Method, Part};
use suture_rollout::{Order, Report};

use crate::running::{Disk, Running, TASKS_MAX, settings};

pub(super) const BUNDLE: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
/// The seconds for which a worker waits until a service has settled, and at most.
const SETTLE: u64 = 2;
const STARTUP: u64 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    Old,
    New,
}

struct Worker {
    step: UpdateStep,
    /// Whether the agent that started it still lives.
    is_awaited: bool,
    /// The seconds since it has started the service.
    waited: Option<u64>,
}

#[expect(clippy::struct_excessive_bools, reason = "independent facts about the machine")]
pub(super) struct Machine {
    logic: Running,
    settings: Settings,
    method: Method,
    /// What the agent knows: its order, and the pid of the service.
    known: Option<(Option<Order>, Option<i32>)>,
    /// `None` is half of each.
    installed: Option<Version>,
    /// The version of the process, and its age in seconds.
    service: Option<(Version, u64)>,
    pid: i32,
    has_begun: bool,
    /// The first holds the lock.
    workers: VecDeque<Worker>,
    is_broken: bool,
    pub(super) fails_to_install: bool,
    pub(super) cut_off: u64,
    pub(super) has_run_new: bool,
}

impl Machine {
    /// The new version never starts on one that `is_broken`.
    pub(super) fn new(method: Method, is_broken: bool) -> Self {
        let settings = settings("[patch.update]\npreset = 'apt'\nrestart = ['restart']");
        Self {
            logic: Running::start(Disk::default(), &settings),
            settings,
            method,
            known: None,
            installed: Some(Version::Old),
            service: Some((Version::Old, 1000)),
            pid: 100,
            has_begun: false,
            workers: VecDeque::new(),
            is_broken,
            fails_to_install: false,
            cut_off: 0,
            has_run_new: false,
        }
    }

    pub(super) fn runs(&self) -> Option<Version> {
        self.service.map(|(version, _)| version)
    }

    pub(super) fn uptime(&self) -> Option<u64> {
        self.service.map(|(_, age)| age)
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.workers.is_empty() && self.cut_off == 0
    }

    pub(super) fn restart_agent(&mut self) {
        (self.logic, self.known) = (Running::start(self.logic.disk.clone(), &self.settings), None);
        self.workers.iter_mut().for_each(|worker| worker.is_awaited = false);
    }

    pub(super) fn kill_worker(&mut self) {
        self.end_worker(UpdateResult::Failed("the worker was killed".to_owned()));
    }

    /// Returns whether it has crashed. Without an agent that watches, nothing would tell why it is down.
    pub(super) fn crash(&mut self) -> bool {
        let crashes = self.runs() == Some(Version::New) && self.known.is_some();
        if crashes {
            self.service = None;
            self.logic.input(Input::Ended { pid: self.pid, end: End::Crashed("signal 11".to_owned()) });
        }
        crashes
    }

    /// Lets one second pass. Returns its report, unless it is cut off.
    pub(super) fn work(&mut self, order: Option<Order>) -> Option<Report> {
        self.logic.now += Duration::from_secs(1);
        self.cut_off = self.cut_off.saturating_sub(1);
        self.service.iter_mut().for_each(|(_, age)| *age += 1);
        if let Some(result) = self.advance_worker() {
            self.end_worker(result);
        }
        self.notice(order);
        for _ in 0..TASKS_MAX {
            match self.logic.tasks.pop_front() {
                Some(Task::Survey) => self.logic.give(Event::Surveyed),
                Some(Task::Update(_, job)) => {
                    self.workers.push_back(Worker { step: job.step, is_awaited: true, waited: None });
                }
                Some(_) => {}
                None => break,
            }
        }
        let patch = self.logic.member.report(&self.logic.agent)?.pop().filter(|_| self.cut_off == 0)?;
        Some(Report {
            generation: patch.generation,
            observed: patch.observed,
            can_roll_back: patch.ready,
            error: patch.error,
            harm: patch.harm,
            has_process: patch.processes > 0,
            is_fixed: patch.fixed,
            ..Report::default()
        })
    }

    fn notice(&mut self, order: Option<Order>) {
        let (pid, known) = (self.service.map(|_| self.pid), self.known);
        let order = if self.cut_off == 0 { order } else { known.and_then(|(order, _)| order) };
        if known.is_none_or(|(known, _)| known != order) {
            let (bundle, statements) = (BUNDLE.to_owned(), BUNDLE.to_owned());
            self.logic.give(Event::Desired(vec![Assignment {
                rollout: "update".to_owned(),
                bundle,
                statements,
                order,
                ..Assignment::default()
            }]));
        }
        if known.is_none() {
            self.logic.input(Input::Catalog(vec![self.bundle()]));
            for files in self.logic.member.assignments().files() {
                self.logic.give(Event::Fetched(files, Ok(())));
            }
        }
        let earlier = known.and_then(|(_, pid)| pid);
        if earlier != pid {
            if let Some(pid) = earlier {
                self.logic.input(Input::Ended { pid, end: End::Well });
            }
            self.logic.input(Input::Seen(self.process().into_iter().collect()));
        }
        self.known = Some((order, pid));
        if self.logic.is_due() {
            self.logic.input(Input::Tick);
        }
    }

    fn bundle(&self) -> Bundle {
        let part =
            Part { id: "update".to_owned(), old: "Old".to_owned(), new: "New".to_owned(), ..Part::default() };
        Bundle {
            file: bundle_file(BUNDLE),
            digest: BUNDLE.to_owned(),
            deltas: vec![Delta::new(part, false)],
            verdict: Verdict::Allowed,
            data: DataBoundary::default(),
            switch_on: SwitchOn::Stages,
            method: self.method,
        }
    }

    fn process(&self) -> Option<Process> {
        let builds = vec![format!("{:?}", self.runs()?)];
        let (name, program) = ("web".to_owned(), "/usr/bin/web".to_owned());
        Some(Process {
            pid: self.pid,
            name,
            program,
            units: Vec::new(),
            builds,
            patches: Vec::new(),
            old_code: Vec::new(),
            main: String::new(),
            user: 0,
            origin: Origin::default(),
        })
    }

    fn end_worker(&mut self, result: UpdateResult) {
        if self.workers.pop_front().is_some_and(|worker| worker.is_awaited) {
            self.logic.give(Event::Updated(BUNDLE.to_owned(), result));
        }
    }

    /// One thing in each second: install, stop, start, wait.
    fn advance_worker(&mut self) -> Option<UpdateResult> {
        let (runs, done) = (self.runs(), Some(UpdateResult::Done(Vec::new())));
        let worker = self.workers.front_mut()?;
        let is_untouched = self.installed == Some(Version::Old) && runs != Some(Version::New);
        let wanted = match worker.step {
            UpdateStep::Prepare => return done,
            UpdateStep::TakeBack if !self.has_begun => return done,
            UpdateStep::TakeBack if self.method.is_one_way() && !is_untouched => {
                return Some(UpdateResult::Kept);
            }
            UpdateStep::TakeBack => Version::Old,
            UpdateStep::Install => Version::New,
        };
        self.has_begun = true;
        if self.installed != Some(wanted) {
            self.installed = (!std::mem::take(&mut self.fails_to_install)).then_some(wanted);
            return self
                .installed
                .is_none()
                .then(|| UpdateResult::Failed("the installation failed".to_owned()));
        }
        match (self.service, &mut worker.waited) {
            (Some((version, _)), _) if version != wanted => self.service = None,
            (Some((_, age)), _) if age >= SETTLE => {
                self.has_begun = wanted == Version::New;
                return done;
            }
            (Some(_), ticks) => _ = ticks.get_or_insert(0),
            (None, Some(STARTUP)) => return Some(UpdateResult::Down("it doesn't come up".to_owned())),
            (None, Some(ticks)) => *ticks += 1,
            (None, ticks) => {
                *ticks = Some(0);
                self.has_run_new |= wanted == Version::New;
                self.pid += 1;
                self.service = (wanted == Version::Old || !self.is_broken).then_some((wanted, 0));
            }
        }
        None
    }
}
