//! The agent's event loop: feeds inputs to the step machine and executes its effects.

mod ends;
mod fleet;
mod sources;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use sd_notify::NotifyState;
use serde::de::DeserializeOwned;
use suture_agent::member::Event;
use suture_agent::{Agent, Bundle, Effect, End, Input, Memory, Order, Settings, Source};
use suture_host::{Failure, files};

use self::fleet::Fleet;
use crate::exits::{ProcessNews, Requests};
use crate::inputs::Fingerprint;
use crate::messages::Query;
use crate::messages::{Message, Running, outcomes};
use crate::observe::{Look, Observer};
use crate::permit::Trust;
use crate::problems::Problems;
use crate::settings::SettingsFile;
use crate::worker::{Operation, Prepare, Request};
use crate::workers::Workers;
use crate::{StateDirectory, catalog};

/// How often settings, bundles and trust files are checked for changes.
const FILES_EVERY: Duration = Duration::from_secs(2);
/// How often all processes are listed, with and without process events from the kernel.
const PROCESSES_EVERY: Duration = Duration::from_secs(10);
const PROCESSES_EVERY_NO_EVENTS: Duration = Duration::from_secs(1);
/// How long the event with the exit status may take, once a process is gone.
const EXIT_EVENT_WITHIN: Duration = Duration::from_secs(1);
/// How often the standby worker is replaced, so that its authorization never expires.
const READY_EVERY: Duration = Duration::from_secs(50);
/// Delays after `exec` at which a process is examined again if libraries are to be patched. It
/// loads them in the meantime.
const LIBRARIES_AFTER: [Duration; 3] =
    [Duration::from_millis(20), Duration::from_millis(250), Duration::from_secs(2)];

/// When each periodic task is due next, measured from the agent's start.
#[derive(Default)]
struct Due {
    files: Duration,
    processes: Duration,
    rules: Duration,
    ready: Duration,
    fetch: Duration,
}

/// Which process events the kernel has delivered since all processes were last listed.
#[derive(PartialEq, Eq)]
enum Events {
    Complete,
    SomeLost,
    Unavailable,
}

/// The step machine, and the state needed to execute its effects.
pub(crate) struct Driver {
    agent: Agent,
    fleet: Option<Fleet>,
    state: StateDirectory,
    settings_file: SettingsFile,
    settings: Settings,
    sender: Sender<Message>,
    observer: Observer,
    workers: Workers,
    begun: Instant,
    /// Processes to examine, and when.
    looks: Vec<(Duration, i32)>,
    /// Processes to check for newly loaded libraries, and when.
    library_looks: Vec<(Duration, i32)>,
    /// Processes that are gone, and until when their exit status is waited for.
    gone: BTreeMap<i32, Duration>,
    requests: Requests,
    due: Due,
    settings_seen: Fingerprint,
    catalog_seen: Fingerprint,
    is_cataloging: bool,
    is_fetching: bool,
    events: Events,
    problems: Problems,
}

impl Driver {
    /// Creates a driver that resumes from the `memory` saved by an earlier run.
    pub(crate) fn new(
        memory: Memory,
        state: &StateDirectory,
        settings_file: SettingsFile,
        settings: Settings,
        sender: Sender<Message>,
    ) -> Result<Self, Failure> {
        let mut agent = Agent::new(memory);
        let fleet = match &settings.source {
            Source::Server(server) => Some(Fleet::start(server, state, &mut agent, sender.clone())?),
            Source::Folder(_) | Source::Channel { .. } => None,
        };
        let mut driver = Self {
            agent,
            fleet,
            state: state.clone(),
            settings,
            sender,
            observer: Observer::default(),
            workers: Workers::default(),
            begun: Instant::now(),
            looks: Vec::new(),
            library_looks: Vec::new(),
            gone: BTreeMap::new(),
            requests: Requests::default(),
            due: Due::default(),
            settings_seen: Fingerprint::of([settings_file.path.as_path()]),
            settings_file,
            catalog_seen: Fingerprint::default(),
            is_cataloging: false,
            is_fetching: false,
            events: Events::Complete,
            problems: Problems::default(),
        };
        driver.step(Input::Settings(driver.settings.clone()));
        driver.read_signers();
        Ok(driver)
    }

    fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    fn has_events(&self) -> bool {
        self.events != Events::Unavailable
    }

    /// Runs the event loop until [`Message::Stop`] arrives.
    pub(crate) fn work(&mut self, receiver: &Receiver<Message>) {
        notify_systemd(NotifyState::Ready);
        loop {
            self.do_what_is_due();
            self.publish();
            let now = self.now();
            let Due { files, processes, ready, .. } = self.due;
            let looks = self.looks.iter().chain(&self.library_looks).map(|(at, _)| *at);
            let machines =
                self.agent.wake(now).into_iter().chain(self.fleet.as_ref().and_then(|fleet| fleet.wake(now)));
            let next = [files, processes, ready]
                .into_iter()
                .chain(machines)
                .chain(looks)
                .chain(self.gone.values().copied())
                .min();
            let message = match receiver.recv_timeout(next.unwrap_or(now).saturating_sub(now)) {
                Ok(message) => message,
                Err(RecvTimeoutError::Timeout) => {
                    self.step(Input::Tick);
                    continue;
                }
                Err(RecvTimeoutError::Disconnected) => return,
            };
            if matches!(message, Message::Stop) {
                break;
            }
            self.take(message);
        }
        self.finish(receiver);
    }

    /// Waits for running operations, so that their outcomes are not lost.
    fn finish(&mut self, receiver: &Receiver<Message>) {
        const WAIT_MAX: Duration = Duration::from_secs(30);
        notify_systemd(NotifyState::Stopping);
        self.workers.dismiss();
        let deadline = Instant::now() + WAIT_MAX;
        // Outcomes are only saved. The next run of the agent acts on them.
        let mut left = self.agent.order_count();
        while left > 0 {
            let Ok(message) = receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()))
            else {
                break;
            };
            let Message::Operated { order, results, pids } = message else { continue };
            left -= 1;
            let outcomes = outcomes(results, &pids);
            let effects = self.agent.step(Input::Operated { order, outcomes }, self.begun.elapsed());
            if effects.contains(&Effect::Remember) {
                self.remember();
            }
        }
    }

    fn take(&mut self, message: Message) {
        match message {
            Message::Process(ProcessNews::Exec(pid)) => self.started(pid),
            Message::Process(ProcessNews::Exit(exit)) => self.exited(&exit),
            Message::Signals(signals) => self.requests.listen(signals),
            Message::Process(ProcessNews::Lost) => {
                self.events = Events::SomeLost;
                self.due.processes = Duration::ZERO;
            }
            Message::NoEvents(why) => {
                self.events = Events::Unavailable;
                self.due.processes = Duration::ZERO;
                let text = format!(
                    "the kernel does not report new processes ({why}): they are looked for each second"
                );
                self.problems.set("events", Some(text));
            }
            Message::Operated { order, results, pids } => {
                self.note_pause(order, results.as_deref().unwrap_or_default());
                let outcomes = outcomes(results, &pids);
                self.step(Input::Operated { order, outcomes });
                // A child that the target has forked meanwhile may or may not have the patch.
                self.due.processes = Duration::ZERO;
                self.due.ready = Duration::ZERO;
            }
            Message::Cataloged(bundles) => self.take_catalog(bundles),
            Message::Link(news) => self.take_news(news),
            Message::Data { bundle, result } => self.step_member(Event::Data { bundle, result }),
            Message::Member(event) => self.step_member(*event),
            Message::Audited(audit) => self.take_audit(audit),
            Message::Checked { bundle, check, answer } => {
                self.hear_signals();
                self.step(Input::Checked { bundle, check, answer });
            }
            Message::Fetched(fetched) => {
                self.is_fetching = false;
                let problem = fetched.err().map(|why| format!("the channel can't be fetched: {why}"));
                self.problems.set("channel", problem);
                self.due.files = Duration::ZERO;
            }
            Message::Query(question, reply) => {
                if let Query::Retry(name) = question {
                    self.step(Input::Retry(name));
                }
                let text = serde_json::to_string(&self.running()).unwrap_or_default();
                // The client may have disconnected.
                let _ = reply.send(text);
            }
            Message::Stop => {}
        }
    }

    /// Handles an `exec`. The process is patched at once if a bundle is for its program.
    fn started(&mut self, pid: i32) {
        if self.knows(pid) {
            self.step(Input::Interrupted(pid));
        }
        let builds = self.agent.builds();
        let process = self.observer.started(pid, &|build| builds.contains(build));
        tracing::trace!("process {pid} runs another program, of interest: {}", process.is_some());
        if let Some(process) = process {
            self.step(Input::Seen(vec![process]));
        } else if self.knows(pid) {
            self.step(Input::Unseen(pid));
        }
        if self.agent.watches_libraries() {
            let now = self.now();
            self.library_looks.extend(LIBRARIES_AFTER.map(|after| (now + after, pid)));
        }
    }

    fn do_what_is_due(&mut self) {
        let now = self.now();
        if self.due.files <= now {
            self.due.files = now + FILES_EVERY;
            notify_systemd(NotifyState::Watchdog);
            self.hear_signals();
            self.requests.expire(now);
            self.look_at_files(now);
            if self.problems.has("memory") {
                self.remember();
            }
            if self.problems.has("orders") {
                self.store_assignments();
            }
        }
        let lost: Vec<_> = self.gone.extract_if(.., |_, until| *until <= now).collect();
        for (pid, _) in lost {
            // An exit event that was lost in a burst is not evidence of a crash.
            self.step(Input::Ended { pid, end: End::Well });
        }
        if self.due.processes <= now {
            self.survey(now);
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
        if self.due.ready <= now {
            self.due.ready = now + READY_EVERY;
            let next = self.agent.next_to_apply().map(|bundle| bundle.file.clone());
            let next = next.map(|file| self.prepare(vec![self.directory().join(file)]));
            self.workers.dismiss();
            self.workers.prepare(next);
        }
    }

    /// Looks at new processes. In a fleet, reports need a fresh look at the known ones too.
    fn survey(&mut self, now: Duration) {
        let (mut pids, ended) = self.observer.sweep(self.events != Events::Complete);
        if self.has_events() {
            self.events = Events::Complete;
        }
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
        self.due.processes =
            now + if self.has_events() { PROCESSES_EVERY } else { PROCESSES_EVERY_NO_EVENTS };
        self.step_member(Event::Surveyed);
    }

    fn lose(&mut self, pid: i32) {
        if !self.knows(pid) {
            return;
        }
        if self.has_events() {
            let until = self.now() + EXIT_EVENT_WITHIN;
            self.gone.entry(pid).or_insert(until);
        } else {
            self.step(Input::Ended { pid, end: End::Unknown });
        }
    }

    fn directory(&self) -> PathBuf {
        catalog::directory(&self.settings, &self.state)
    }

    fn prepare(&self, files: Vec<PathBuf>) -> Prepare {
        Prepare { files, trust: Trust::of(&self.settings) }
    }

    fn look(&mut self, pids: &[i32]) {
        let (builds, began) = (self.agent.builds(), Instant::now());
        let looked = pids.iter().map(|pid| (*pid, self.observer.look(*pid, &|build| builds.contains(build))));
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

    fn step(&mut self, input: Input) {
        if self.fleet.is_some() {
            return self.step_member(Event::Local(input));
        }
        for effect in self.agent.step(input, self.begun.elapsed()) {
            self.execute(effect);
        }
    }

    fn execute(&mut self, effect: Effect) {
        let now = self.now();
        match effect {
            Effect::Operate(order) => self.operate(&order),
            Effect::Check { bundle, check, question, pids } => {
                let agent = self.sender.clone();
                std::thread::spawn(move || {
                    let answer = suture_signals::check(&question, &pids);
                    let _ = agent.send(Message::Checked { bundle, check, answer });
                });
            }
            Effect::Look(pids) => self.looks.extend(pids.into_iter().map(|pid| (now, pid))),
            Effect::Remember => self.remember(),
            Effect::Tell(report) if report.is_warning => tracing::warn!("{}", report.text),
            Effect::Tell(report) => tracing::info!("{}", report.text),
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
            beside: self.agent.bundle(&order.bundle).map(Bundle::independent).unwrap_or_default(),
            pids: order.pids.clone(),
            trust: Trust::of(&self.settings),
            point: self.fleet.as_ref().and_then(|fleet| fleet.point(&order.bundle)).map(Box::new),
        };
        let (order, pids) = (order.id, order.pids.clone());
        self.work_on(&Request::Operate(operation), move |results| Message::Operated { order, results, pids });
    }

    /// Sends `request` to a worker. Its answer reaches the event loop as `message`.
    fn work_on<T: DeserializeOwned>(
        &mut self,
        request: &Request,
        message: impl FnOnce(Result<T, String>) -> Message + Send + 'static,
    ) {
        let (job, timeout) =
            (self.workers.begin(request), self.settings.worker_timeout + request.time_limit());
        let agent = self.sender.clone();
        // Sending fails only if the event loop has ended.
        let deliver = move |answer| drop(agent.send(message(answer)));
        std::thread::spawn(move || match job {
            Ok(job) => job.answer(timeout, deliver),
            Err(error) => deliver(Err(error.to_string())),
        });
    }

    fn running(&self) -> Running {
        let source = match &self.settings.source {
            Source::Folder(folder) => folder.display().to_string(),
            Source::Channel { url, .. } => url.clone(),
            Source::Server(server) => server.urls.join(", "),
        };
        let link = self.fleet.as_ref().map(|fleet| &fleet.link);
        Running {
            status: self.agent.status(),
            source,
            told_by_kernel: self.has_events(),
            unexamined: self.observer.unexamined(),
            problems: self
                .problems
                .texts()
                .chain(self.observer.unexamined_warning())
                .chain(link.iter().flat_map(|link| link.problems()))
                .collect(),
            fleet: link.map(|link| link.status()),
        }
    }
}

/// Reports the agent's state to systemd.
fn notify_systemd(state: NotifyState<'_>) {
    // The agent also runs without systemd.
    let _ = sd_notify::notify(&[state]);
}
