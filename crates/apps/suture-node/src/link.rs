//! The link to the server of a fleet. Each job has a thread, so that none waits for another:
//! certificates, the desired state, downloads, reports and samples.

mod classes;
mod deposit;
mod download;
mod identity;
mod programs;
mod report;
mod sample;
mod software;
mod status;
mod trust;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use suture_agent::member::Files;
use suture_agent::{
    FIRST_REPORT_WAIT, PatchRule, ServerSettings, SignalSettings, calls_for_report, is_news, reconnect_delay,
};
use suture_fleet_api::ErrorKind;
use suture_fleet_api::classes::VulnerableJar;
use suture_fleet_api::exposure::ProcessGroup;
use suture_fleet_api::instance::Incarnation;
use suture_fleet_api::node::{DesiredState, MemoryAudit, PatchReport};
use suture_fleet_api::signal::Reading;
use suture_host::{Failure, files};
use suture_rollout::Membership;
use suture_transport::{Endpoint, NodeClient};
use suture_trust::Digest;

use self::deposit::Depositary;
use self::identity::Identity;
pub(crate) use self::identity::stored_certificate;
pub use self::status::LinkStatus;
use crate::StateDirectory;
use crate::problems::Problems;

/// The least time from one request to the next of its kind, whatever the server answers.
const REQUEST_GAP: Duration = Duration::from_millis(20);

/// What the link tells the event loop.
pub(crate) enum News {
    Desired(Box<DesiredState>),
    Fetched(Files, Result<(), String>),
}

/// What a keeper tells the link.
#[derive(Default, PartialEq)]
pub(crate) struct Outbox {
    /// The id of the keeper.
    pub(crate) id: u64,
    /// For an instance, the process through which it is reached. It is 0 while none runs.
    pub(crate) main: Option<i32>,
    pub(crate) incarnation: Option<Incarnation>,
    /// For a machine that has instances, its other processes.
    pub(crate) scope: Option<BTreeSet<i32>>,
    /// Nothing is reported until these are known.
    pub(crate) patches: Option<Vec<PatchReport>>,
    pub(crate) groups: Vec<Membership>,
    pub(crate) consensus: BTreeMap<String, bool>,
    pub(crate) processes: Vec<ProcessGroup>,
    pub(crate) audit: Option<MemoryAudit>,
    pub(crate) files: Vec<Files>,
    pub(crate) pids: Vec<i32>,
    pub(crate) signals: Vec<SignalSettings>,
    /// How many restarts were ordered, and whether one is under way.
    pub(crate) restarts: (u64, bool),
    pub(crate) lists_software: bool,
    /// The trust directory that the settings name.
    pub(crate) trust: Option<PathBuf>,
}

/// The machine, or one instance.
#[derive(Default)]
struct Unit {
    outbox: Outbox,
    rules: Vec<PatchRule>,
    samples: VecDeque<(Instant, BTreeMap<String, Reading>)>,
    software: Option<Arc<software::Software>>,
    /// The keys of the vulnerable code that its JVMs have not loaded.
    unloaded: BTreeSet<String>,
}

#[derive(Default)]
struct Shared {
    client: Option<NodeClient>,
    node: Option<String>,
    certificate_until: Option<jiff::Timestamp>,
    /// By name. The machine has the empty one, and is always there.
    units: BTreeMap<String, Unit>,
    /// Rises when an outbox changes.
    revision: u64,
    is_report_due: bool,
    report_every_ms: u32,
    last_report: Option<Instant>,
    /// Whether the server has told this machine to join its pool again, because it is a clone.
    must_rejoin: bool,
    /// Whether the server doesn't know its certificate.
    is_refused: bool,
    /// The files of the standing rules.
    rule_files: Vec<Files>,
    /// How many signatures on changes of the trust root the server has.
    amendments: Option<u64>,
    programs: programs::Requests,
    /// The classes that the server asks about.
    classes: BTreeMap<String, VulnerableJar>,
    problems: Problems,
}

impl Shared {
    fn machine(&self) -> &Outbox {
        &self.units[""].outbox
    }

    fn is_failing(&self) -> bool {
        self.problems.has("desired") || self.problems.has("report") || self.problems.has("cloned")
    }
}

/// What the threads share.
pub(crate) struct Link {
    /// Identifies the fleet by its authority.
    pub(crate) fleet: String,
    /// The id that the signatures of acts cover.
    pub(crate) fleet_id: String,
    shared: Mutex<Shared>,
    changed: Condvar,
    tell: Box<dyn Fn(News) + Send + Sync>,
}

impl Link {
    /// Starts the threads. The server need not be there.
    pub(crate) fn start(
        server: &ServerSettings,
        state: &StateDirectory,
        tell: impl Fn(News) + Send + Sync + 'static,
    ) -> Result<Arc<Self>, Failure> {
        let ca = files::read_text(&server.ca, "the server's certificate")?;
        let fleet = Digest::of(ca.split_whitespace().collect::<String>().as_bytes()).to_string();
        let endpoint = Endpoint { urls: server.urls.clone(), ca };
        let identity = Identity::read(endpoint.clone(), server, state)?;
        let fleet_id = endpoint.fleet_id().map_err(|why| {
            Failure::usage(format!("the server's certificate `{}` can't be used", server.ca.display()))
                .why(&why)
        })?;
        let link = Arc::new(Self {
            fleet,
            fleet_id,
            shared: Mutex::new(Shared { units: [Default::default()].into(), ..Shared::default() }),
            changed: Condvar::new(),
            tell: Box::new(tell),
        });
        let (bundles, counters) = (state.assigned(), state.fleet().join("link.json"));
        programs::start(&link, server);
        link.spawn(|link| identity.keep(link));
        let depositary = Depositary::read(state);
        link.spawn(move |link| link.follow(depositary));
        link.spawn(move |link| download::keep(link, &bundles));
        link.spawn(move |link| report::keep(link, &counters));
        link.spawn(sample::keep);
        let assigned = state.assigned();
        link.spawn(move |link| software::keep(link, &assigned));
        link.spawn(classes::keep);
        link.spawn(trust::keep);
        Ok(link)
    }

    pub(crate) fn publish(&self, name: &str, outbox: Outbox, rules: &[PatchRule]) {
        let shared = &mut *self.lock();
        let unit = shared.units.entry(name.to_owned()).or_default();
        rules.clone_into(&mut unit.rules);
        if unit.outbox != outbox {
            let known = &unit.outbox;
            shared.is_report_due |= is_news(known.patches.as_deref(), outbox.patches.as_deref())
                || (&known.groups, &known.audit, &known.incarnation)
                    != (&outbox.groups, &outbox.audit, &outbox.incarnation);
            unit.outbox = outbox;
            shared.revision += 1;
            self.changed.notify_all();
        }
    }

    /// Has the files of the standing rules fetched.
    pub(crate) fn fetch_for_rules(&self, files: Vec<Files>) {
        self.change(|shared| (shared.rule_files, shared.revision) = (files, shared.revision + 1));
    }

    /// Ends the reports of an instance.
    pub(crate) fn withdraw(&self, name: &str) {
        self.change(|shared| {
            shared.units.remove(name);
            (shared.revision, shared.is_report_due) = (shared.revision + 1, true);
        });
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        self.lock().problems.texts().collect()
    }

    fn spawn(self: &Arc<Self>, job: impl FnOnce(&Self) + Send + 'static) {
        let link = Arc::clone(self);
        spawn(move || job(&link));
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut Shared)) {
        change(&mut self.lock());
        self.changed.notify_all();
    }

    fn wait(&self, timeout: Duration, until: impl Fn(&Shared) -> bool) -> MutexGuard<'_, Shared> {
        let waited = self.changed.wait_timeout_while(self.lock(), timeout, |shared| !until(shared));
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// The client with the newest certificate, as soon as the node has one.
    fn client(&self) -> NodeClient {
        loop {
            if let Some(client) = &self.wait(Duration::from_hours(1), |shared| shared.client.is_some()).client
            {
                return client.clone();
            }
        }
    }

    fn problem(&self, subject: &'static str, problem: Option<String>) {
        self.lock().problems.set(subject, problem.map(|text| suture_text::page::clean(&text)));
    }

    /// Asks for the desired state again and again.
    fn follow(&self, mut depositary: Depositary) {
        let (mut known, mut retry) = (DesiredState::default(), Retry::default());
        loop {
            let asked = Instant::now();
            let answer = self.client().desired(&known.version).and_then(|desired| {
                if depositary.is_current(desired.deposit) {
                    return Ok(desired);
                }
                // A server that has lost its rules would have the node forget them.
                depositary.exchange(self, desired.deposit)?;
                if depositary.is_current(desired.deposit) { Ok(desired) } else { self.client().desired("") }
            });
            depositary.store(self);
            self.lock().is_refused = answer.as_ref().is_err_and(|why| why.code == ErrorKind::Unauthenticated);
            self.problem(
                "desired",
                answer.as_ref().err().map(|why| format!("no orders can be received: {why}")),
            );
            let Ok(desired) = answer else {
                // Without a version, the server answers as soon as it is back, and then gets a report.
                known.version.clear();
                sleep(retry.delay());
                continue;
            };
            retry = Retry::default();
            if known.version.is_empty() || known.version != desired.version {
                let (is_due, arrived) = (calls_for_report(&known, &desired), Instant::now());
                known.clone_from(&desired);
                self.change(|shared| {
                    shared.is_report_due |= is_due;
                    shared.report_every_ms = desired.report_every_ms;
                    shared.amendments = desired.amendments;
                    shared.programs.follow(&desired.programs);
                    shared.classes.clone_from(&desired.classes);
                });
                (self.tell)(News::Desired(Box::new(desired)));
                drop(self.wait(FIRST_REPORT_WAIT, |shared| !is_due || shared.last_report >= Some(arrived)));
            }
            sleep(REQUEST_GAP.saturating_sub(asked.elapsed()));
        }
    }
}

/// Counts the failures in a row.
#[derive(Default)]
struct Retry(u32);

impl Retry {
    fn delay(&mut self) -> Duration {
        self.0 = self.0.saturating_add(1);
        let mut chance = [u8::MAX];
        // Without randomness, the longest delay is used.
        let _ = getrandom::fill(&mut chance);
        reconnect_delay(self.0, chance[0])
    }
}
