//! Keeps the patches of the machine, or of one instance: feeds inputs to its step machine, and executes the effects.

mod context;
mod ends;
mod fleet;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use suture_agent::member::Event;
use suture_agent::{Agent, Bundle, Effect, End, Input, Memory, Order, Settings};
use suture_host::{Failure, files};
use suture_rollout::Labels;

pub(crate) use self::context::Context;
use self::fleet::Fleet;
pub(crate) use self::service::{Health, Service};
use crate::messages::{Answer, Message, outcomes};
use crate::observe::{Look, Observer};
use crate::permit::Trust;
use crate::problems::Problems;
use crate::worker::{Operation, Request};
use crate::{StateDirectory, catalog};

/// How often all processes are listed, with and without process events from the kernel.
const PROCESSES_EVERY: Duration = Duration::from_secs(10);
/// When a new process of root is first asked for its user again, and up to which age. The pauses double.
const USER_AFTER: Duration = Duration::from_millis(100);
const USER_WITHIN: Duration = Duration::from_mins(10);
const PROCESSES_EVERY_NO_EVENTS: Duration = Duration::from_secs(1);
/// How long the event with the exit status may take, once a process is gone.
const EXIT_EVENT_WITHIN: Duration = Duration::from_secs(1);
/// The keeper of an instance is told of new processes, and looks only for changes by hand.
const INSTANCE_EVERY: Duration = Duration::from_mins(1);
/// Delays after `exec` at which a process is examined again if libraries are to be patched. It
/// loads them in the meantime.
const LIBRARIES_AFTER: [Duration; 3] =
    [Duration::from_millis(20), Duration::from_millis(250), Duration::from_secs(2)];

/// A step machine, and the state needed to execute its effects.
pub(crate) struct Keeper {
    /// No other keeper of this agent has had it.
    pub(crate) id: u64,
    /// The name of its instance. That of the machine is empty.
    pub(crate) name: String,
    pub(crate) agent: Agent,
    pub(crate) state: StateDirectory,
    /// Its processes, unless it has all.
    pub(crate) scope: Option<BTreeSet<i32>>,
    pub(crate) observer: Observer,
    pub(crate) survey_due: Duration,
    fleet: Option<Fleet>,
    service: Option<Service>,
    /// The labels of its container, if it is that of a pod.
    labels: Option<Labels>,
    settings: Settings,
    context: Rc<Context>,
    /// Processes to examine, and when.
    looks: Vec<(Duration, i32)>,
    /// Processes to check for newly loaded libraries, and when.
    library_looks: Vec<(Duration, i32)>,
    /// Processes that are gone, and until when their exit status is waited for.
    gone: BTreeMap<i32, Duration>,
    /// When its step machines want a tick.
    tick_due: Option<Duration>,
    /// Whether events were lost since all processes were last listed.
    has_missed_events: bool,
    /// The readiness checks that wait for a change, and from when on they may.
    waiting_checks: Vec<(String, usize)>,
    calm_from: Duration,
    problems: Problems,
}

impl Keeper {
    /// Resumes from what an earlier run has saved in `state`.
    pub(crate) fn new(
        name: &str,
        state: StateDirectory,
        settings: Settings,
        context: &Rc<Context>,
    ) -> Result<Self, Failure> {
        let mut agent = Agent::new(read_memory(&state)?);
        context.last_id.update(|id| id + 1);
        let mut keeper = Self {
            id: context.last_id.get(),
            name: name.to_owned(),
            fleet: context.link().map(|link| Fleet::resume(link, &state, &mut agent)).transpose()?,
            agent,
            state,
            scope: None,
            observer: Observer::default(),
            survey_due: Duration::ZERO,
            service: None,
            labels: None,
            settings: settings.clone(),
            context: context.clone(),
            looks: Vec::new(),
            library_looks: Vec::new(),
            gone: BTreeMap::new(),
            tick_due: None,
            has_missed_events: false,
            waiting_checks: Vec::new(),
            calm_from: Duration::ZERO,
            problems: Problems::default(),
        };
        keeper.configure(settings);
        if let Some(link) = context.link() {
            keeper.step_member(Event::Trust(crate::permit::signers(
                &Trust::of(&keeper.settings),
                &link.fleet_id,
            )));
            keeper.follow_rules();
        }
        Ok(keeper)
    }

    fn now(&self) -> Duration {
        self.context.now()
    }

    fn has_events(&self) -> bool {
        self.context.has_events.get()
    }

    pub(crate) fn configure(&mut self, settings: Settings) {
        self.settings = settings.clone();
        self.stir();
        self.step(Input::Settings(settings));
    }

    pub(crate) fn owns(&self, pid: i32) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope.contains(&pid))
    }

    /// Takes its processes. Those among `begun` are new, or have called `exec`.
    pub(crate) fn set_scope(&mut self, scope: BTreeSet<i32>, begun: &BTreeSet<i32>) {
        let new = &scope & begun;
        if self.service.is_some() || self.agent.processes().any(|pid| !scope.contains(&pid)) {
            self.miss_events();
            for pid in new {
                self.await_libraries(pid);
            }
        }
        self.scope = Some(scope);
    }

    pub(crate) fn miss_events(&mut self) {
        (self.has_missed_events, self.survey_due) = (true, Duration::ZERO);
    }

    /// When it has something to do next.
    pub(crate) fn wake(&self) -> Duration {
        let looks = self.looks.iter().chain(&self.library_looks).map(|(at, _)| *at);
        looks.chain(self.gone.values().copied()).chain(self.tick_due).fold(self.survey_due, Duration::min)
    }

    pub(crate) fn tick(&mut self, now: Duration) {
        if self.tick_due.is_some_and(|due| due <= now) {
            self.step(Input::Tick);
        }
    }

    /// Repeats the writes that have failed.
    pub(crate) fn store_again(&mut self) {
        if self.problems.has("memory") {
            self.remember();
        }
        if self.problems.has("orders") {
            self.store_assignments();
        }
    }

    /// Only saves an outcome, on which the next agent acts. Returns whether the answer was one.
    pub(crate) fn save_outcome(&mut self, answer: Answer) -> bool {
        let Answer::Operated { order, results, pids } = answer else { return false };
        let input = Input::Operated { order, outcomes: outcomes(results, &pids) };
        if self.agent.step(input, self.context.now()).contains(&Effect::Remember) {
            self.remember();
        }
        true
    }

    pub(crate) fn take(&mut self, answer: Answer) {
        match answer {
            Answer::Operated { order, results, pids } => {
                self.note_pause(order, results.as_deref().unwrap_or_default());
                self.stir();
                self.step(Input::Operated { order, outcomes: outcomes(results, &pids) });
                // A child that the target has forked meanwhile may or may not have the patch.
                self.survey_due = Duration::ZERO;
                self.context.is_worker_due.set(true);
            }
            Answer::Member(event) => self.step_member(*event),
            Answer::Audited(audit) => self.take_audit(audit),
            Answer::Checked { bundle, check, answer } => self.checked(bundle, check, answer),
        }
    }

    pub(crate) fn take_catalog(&mut self, bundles: &[Bundle]) {
        let before: Vec<String> = self.agent.builds().into_iter().map(str::to_owned).collect();
        self.step(Input::Catalog(bundles.to_vec()));
        // Processes may have loaded libraries since they were examined.
        if self.agent.watches_libraries()
            || !self.agent.builds().into_iter().eq(before.iter().map(String::as_str))
        {
            self.observer.forget_processes();
        }
        self.survey_due = Duration::ZERO;
    }

    /// Handles an `exec`. The process is patched at once if a bundle is for its program.
    pub(crate) fn started(&mut self, pid: i32) {
        if let Some(scope) = &mut self.scope {
            scope.insert(pid);
        }
        if self.knows(pid) {
            self.step(Input::Interrupted(pid));
        }
        let builds = self.agent.builds();
        let process = self.observer.started(pid, &|build| builds.contains(build));
        tracing::trace!("process {pid} runs another program, of interest: {}", process.is_some());
        if let Some(process) = process {
            self.await_user(&process);
            self.step(Input::Seen(vec![process]));
        } else if self.knows(pid) {
            self.step(Input::Unseen(pid));
        }
        self.await_libraries(pid);
    }

    /// No event that the agent listens to tells when a daemon drops its privileges.
    fn await_user(&mut self, process: &suture_agent::Process) {
        let (pid, age) = (process.pid, process.origin.age);
        if age < USER_WITHIN
            && self.settings.patches.iter().any(|rule| rule.awaits_user_of(process))
            && self.looks.iter().all(|(_, own)| *own != pid)
        {
            self.looks.push((self.now() + age.max(USER_AFTER), pid));
        }
    }

    fn await_libraries(&mut self, pid: i32) {
        if self.agent.watches_libraries() {
            let now = self.now();
            self.library_looks.extend(LIBRARIES_AFTER.map(|after| (now + after, pid)));
        }
    }

    pub(crate) fn do_what_is_due(&mut self, now: Duration) {
        let lost: Vec<_> = self.gone.extract_if(.., |_, until| *until <= now).collect();
        for (pid, _) in lost {
            // An exit event that was lost in a burst is not evidence of a crash.
            self.step(Input::Ended { pid, end: End::Well });
        }
        if self.survey_due <= now {
            self.survey();
        }
        let due: Vec<i32> = self.looks.iter().filter(|(at, _)| *at <= now).map(|(_, pid)| *pid).collect();
        if !due.is_empty() {
            self.looks.retain(|(at, _)| *at > now);
            self.look(&due);
        }
        let due: Vec<i32> =
            self.library_looks.iter().filter(|(at, _)| *at <= now).map(|(_, pid)| *pid).collect();
        if !due.is_empty() {
            self.library_looks.retain(|(at, _)| *at > now);
            let builds = self.agent.builds();
            let is_wanted = |build: &str| builds.contains(build);
            let due: Vec<i32> =
                due.into_iter().filter(|pid| self.observer.may_concern(*pid, &is_wanted)).collect();
            self.look(&due);
        }
        self.publish();
    }

    /// Looks at new processes. In a fleet, reports need a fresh look at the known ones too.
    pub(crate) fn survey(&mut self) {
        let has_missed = std::mem::take(&mut self.has_missed_events) || !self.has_events();
        let (mut pids, ended) = self.observer.sweep(self.scope.as_ref(), has_missed);
        for pid in ended {
            self.lose(pid);
        }
        if self.fleet.is_some() {
            pids.extend(self.agent.own_processes());
            pids.extend(self.looks.drain(..).map(|(_, pid)| pid));
            pids.sort_unstable();
            pids.dedup();
        }
        self.look(&pids);
        let every = if self.has_events() || self.settings.kubernetes.is_some() {
            PROCESSES_EVERY
        } else {
            PROCESSES_EVERY_NO_EVENTS
        };
        // All instances are due at the same times, so one list of the processes serves them.
        let round = self.now().as_secs() / INSTANCE_EVERY.as_secs() + 1;
        self.survey_due =
            if self.service.is_some() { INSTANCE_EVERY * round as u32 } else { self.now() + every };
        self.step_member(Event::Surveyed);
    }

    fn lose(&mut self, pid: i32) {
        if !self.knows(pid) {
            return;
        }
        if self.settings.kubernetes.is_some() {
            // The status of its container tells how it has ended.
            self.step(Input::Ended { pid, end: End::Well });
        } else if self.has_events() {
            let until = self.now() + EXIT_EVENT_WITHIN;
            self.gone.entry(pid).or_insert(until);
        } else {
            self.step(Input::Ended { pid, end: End::Unknown });
        }
    }

    pub(crate) fn directory(&self) -> PathBuf {
        catalog::directory(&self.settings, &self.context.state)
    }

    fn look(&mut self, pids: &[i32]) {
        let (builds, began) = (self.agent.builds(), Instant::now());
        let looked = pids.iter().map(|pid| {
            let is_own = self.scope.as_ref().is_none_or(|scope| scope.contains(pid));
            (
                *pid,
                if is_own { self.observer.look(*pid, &|build| builds.contains(build)) } else { Look::Gone },
            )
        });
        let looked: Vec<(i32, Look)> = looked.collect();
        // A count of old code may read a whole heap, and must not take much of a CPU.
        let pause = PROCESSES_EVERY.max(10 * began.elapsed());
        let mut seen = Vec::new();
        for (pid, look) in looked {
            let is_known = self.knows(pid);
            match look {
                Look::Seen(process) => {
                    // No event tells when old code has ended.
                    if !process.old_code.is_empty() && self.looks.iter().all(|(_, own)| *own != pid) {
                        self.looks.push((self.now() + pause, pid));
                    }
                    self.await_user(&process);
                    seen.push(*process);
                }
                Look::Gone => self.lose(pid),
                // It may still have a patch, so the server must not be told that it has none.
                Look::Unseen if is_known && self.fleet.is_some() && self.observer.is_unexamined(pid) => {
                    self.looks.push((self.now() + PROCESSES_EVERY_NO_EVENTS, pid));
                }
                Look::Unseen if is_known => self.step(Input::Unseen(pid)),
                Look::Unseen => {}
            }
        }
        if !seen.is_empty() {
            self.step(Input::Seen(seen));
        }
    }

    pub(crate) fn step(&mut self, input: Input) {
        if self.fleet.is_some() {
            return self.step_member(Event::Local(input));
        }
        let now = self.now();
        let effects = self.agent.step(input, now);
        self.tick_due = self.agent.wake(now);
        for effect in effects {
            self.execute(effect);
        }
    }

    fn execute(&mut self, effect: Effect) {
        let now = self.now();
        match effect {
            Effect::Operate(order) => self.operate(&order),
            Effect::Check { bundle, check, question, pids } => self.check(bundle, check, question, pids),
            Effect::Look(pids) => self.looks.extend(pids.into_iter().map(|pid| (now, pid))),
            Effect::Remember => self.remember(),
            Effect::Tell(report) if report.is_warning => tracing::warn!("{}", self.named(report.text)),
            Effect::Tell(report) => tracing::info!("{}", self.named(report.text)),
        }
    }

    fn remember(&mut self) {
        let written = files::write(&self.state.memory(), self.agent.memory().to_json().as_bytes());
        self.problems.set("memory", written.err().map(|failure| failure.in_one_line()));
    }

    fn operate(&mut self, order: &Order) {
        let deltas = self.agent.bundle(&order.bundle).map(|bundle| bundle.deltas.as_slice());
        let operation = Operation {
            file: self.directory().join(&order.file),
            bundle: order.bundle.clone(),
            ids: deltas.unwrap_or_default().iter().map(|delta| delta.part.id.clone()).collect(),
            goal: order.goal,
            beside: self.agent.bundle(&order.bundle).map_or_default(Bundle::independent),
            pids: order.pids.clone(),
            trust: Trust::of(&self.settings),
            point: self.fleet.as_ref().and_then(|fleet| fleet.point(&order.bundle)).map(Box::new),
        };
        let (order, pids) = (order.id, order.pids.clone());
        self.work_on(&Request::Operate(operation), move |results| Answer::Operated { order, results, pids });
    }

    fn work_on<T: DeserializeOwned>(
        &self,
        request: &Request,
        answer: impl FnOnce(Result<T, String>) -> Answer + Send + 'static,
    ) {
        let id = self.id;
        self.context.work_on(request, &self.settings, move |result| Message::Keeper(id, answer(result)));
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        self.problems.texts().chain(self.observer.unexamined_warning()).map(|text| self.named(text)).collect()
    }

    fn named(&self, text: String) -> String {
        if self.name.is_empty() { text } else { format!("{}: {text}", self.name) }
    }
}

/// Reads the saved state. A file that can't be parsed is renamed, and patches that failed earlier
/// are then tried again.
fn read_memory(state: &StateDirectory) -> Result<Memory, Failure> {
    let path = state.memory();
    if !files::may_exist(&path) {
        return Ok(Memory::default());
    }
    let content = std::fs::read(&path).map_err(|error| {
        Failure::usage(format!("the agent's state `{}` can't be read", path.display()))
            .why(&error)
            .help("make it readable, or remove it to try patches again that were rolled back")
    })?;
    Ok(Memory::parse(&String::from_utf8_lossy(&content)).unwrap_or_else(|error| {
        let aside = path.with_extension("damaged");
        tracing::warn!("`{}` can't be used ({error}), and is now `{}`", path.display(), aside.display());
        let _ = std::fs::rename(&path, &aside);
        Memory::default()
    }))
}
