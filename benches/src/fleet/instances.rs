//! Measures `suture exposure` on a server with many instances: before a rollout to all of them, and after it.
//!
//! Each agent has one instance of each of a hundred services. All link one library, which has forty vulnerabilities.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use suture_fleet_api::exposure::{ExposureView, Finding, ProcessGroup, Protection};
use suture_fleet_api::listing::{Instance, Listing};
use suture_fleet_api::node::{Assignment, DesiredState, NodeReport, PatchReport, Receipt};
use suture_fleet_api::scan::{ComponentFinding, FileScan, Impact, Scan, Vulnerability};
use suture_fleet_api::signal::{Reading, Sample};
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile, Service};
use suture_rollout::{Desired, Node, Observed};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::agent::Agent;
use super::server::Setup;
use super::service::Behaviour;
use super::simulation::Simulation;
use super::{percentile, within};
use crate::Failure;
use crate::agent::cpu_ticks;

const SERVICES: usize = 100;
const VULNERABILITIES: usize = 40;
const WAIT_MAX: Duration = Duration::from_mins(10);
const ROLLOUT: &str = "fix";
/// Stands for the number of a report in its JSON, which an agent writes only when its orders change.
const SEQUENCE: u64 = 123_456_789_123;
const SIGNALS: [&str; 5] = ["cpu", "memory", "threads", "descriptors", "restarts"];

pub(super) fn measure(setup: Setup, size: usize, every: Duration, rounds: usize) -> Result<(), Failure> {
    let build =
        suture_host::software::build_id(&setup.pair.path("old")).ok_or("the program has no build-id")?;
    let services: Arc<[_]> = (0..SERVICES).map(|number| service(number, &build)).collect();
    let fleet = Simulation::start(setup, 1, &[])?;
    fleet.upload_scan(&scan(&services))?;
    let host = |number| (Node { name: format!("host-{number:04}"), ..Node::default() }, Behaviour::Steady);
    let agents = fleet.enroll_all(&(0..size.div_ceil(SERVICES)).map(host).collect::<Vec<_>>())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    for (number, agent) in agents.iter().enumerate() {
        let host = Host { agent: agent.clone(), services: services.clone(), desired: Mutex::default() };
        runtime.spawn(host.run(every, every * number as u32 / agents.len() as u32));
    }
    let (_running, stopped) = oneshot::channel::<()>();
    thread::spawn(move || runtime.block_on(stopped));

    let size = (agents.len() * SERVICES) as u64;
    let print = |state: &str, is_reached: &dyn Fn(&ExposureView) -> bool| {
        let figures = figures(&fleet, is_reached, every, rounds).map_err(|why| fleet.server.explain(&why))?;
        println!("{}, {size} instances, {state}: {figures}", setup.database.name());
        Ok::<_, Failure>(())
    };
    print("exposed", &|view| {
        view.vulnerabilities.iter().filter(|own| own.counts.exposed == size).count() > VULNERABILITIES
    })?;
    let stages = "stage = [{ count = 1, soak = '1s' }, { percent = 100, soak = '0s' }]";
    fleet.roll_out(ROLLOUT, &format!("max_unavailable = {size}\n{stages}"))?;
    print("after a rollout", &|view| view.vulnerabilities.iter().any(|own| own.counts.patched == size))
}

/// Waits for the state, and then measures.
fn figures(
    fleet: &Simulation,
    is_reached: &dyn Fn(&ExposureView) -> bool,
    every: Duration,
    rounds: usize,
) -> Result<String, Failure> {
    let ask = || {
        let began = Instant::now();
        let output = fleet.server.command(&["exposure", "--json"]).output()?;
        let seconds = began.elapsed().as_secs_f64();
        let view: ExposureView = serde_json::from_slice(&output.stdout)?;
        let counts = view.vulnerabilities.first().map(|own| own.counts);
        if is_reached(&view) {
            Ok(seconds)
        } else {
            Err(format!("after {seconds:.1} s, the answer has {counts:?}").into())
        }
    };
    within(WAIT_MAX, every, ask)?;
    let pids = fleet.server.pids();
    let ticks = || pids.iter().flat_map(|pid| cpu_ticks(*pid)).sum::<u64>();
    let (before, began) = (ticks(), Instant::now());
    thread::sleep(every * 2);
    let cores = ticks().saturating_sub(before) as f64 / 100.0 / began.elapsed().as_secs_f64();
    let mut times = (0..rounds).map(|_| ask()).collect::<Result<Vec<_>, _>>()?;
    let [median, longest] = [50, 100].map(|percent| percentile(&mut times, percent));
    let memory = fleet.server.peak_memory(0)?;
    Ok(format!(
        "`suture exposure` median {median:.2} s, longest {longest:.2} s; {cores:.2} cores; peak RSS {memory} MiB"
    ))
}

fn library() -> Component {
    Component {
        ecosystem: Ecosystem::Go,
        name: "lib".to_owned(),
        version: "1".to_owned(),
        source: String::new(),
    }
}

/// The first file is the one that the bundle patches.
fn service(number: usize, build: &str) -> Service {
    let shared = LoadedFile { build: build.to_owned(), components: vec![library()], ..LoadedFile::default() };
    let own = LoadedFile { build: format!("{number:040}"), ..LoadedFile::default() };
    Service { name: format!("service-{number:02}"), files: vec![shared, own], ..Service::default() }
}

fn scan(services: &[Service]) -> Scan {
    let ids = (0..VULNERABILITIES).map(|number| format!("CVE-2099-{number:04}"));
    let finding = |id| ComponentFinding { id, component: library(), impact: Impact::FixedIn("2".to_owned()) };
    let mut scan = Scan {
        vulnerabilities: ids.clone().map(|id| (id, Vulnerability::default())).collect(),
        ..Scan::default()
    };
    for service in services {
        let findings = ids.clone().map(finding).collect();
        scan.files.insert(service.key_of(&service.files[0]), FileScan { findings, ..FileScan::default() });
        scan.files.insert(service.key_of(&service.files[1]), FileScan::default());
    }
    scan
}

/// An agent that carries out each order at once, and tells that in its next report.
struct Host {
    agent: Arc<Agent>,
    services: Arc<[Service]>,
    /// The desired state, until a report has answered it.
    desired: Mutex<Option<DesiredState>>,
}

impl Host {
    async fn run(self, every: Duration, delay: Duration) {
        sleep(delay).await;
        tokio::join!(self.follow(every), self.report(every));
    }

    async fn follow(&self, every: Duration) {
        let mut version = String::new();
        loop {
            let request = |url: &str| self.agent.http.get(format!("{url}/v1/desired?version={version}"));
            match self.agent.ask::<DesiredState>(request).await {
                Some(desired) if desired.version == version => {}
                Some(desired) => {
                    version.clone_from(&desired.version);
                    *self.desired.lock().unwrap_or_else(PoisonError::into_inner) = Some(desired);
                }
                None => sleep(every).await,
            }
        }
    }

    async fn report(&self, every: Duration) {
        let (mut known, mut json, mut leader) = (DesiredState::default(), None, None);
        for sequence in 1..=u64::MAX {
            let began = Instant::now();
            if let Some(desired) = self.desired.lock().unwrap_or_else(PoisonError::into_inner).take() {
                (known, json) = (desired, None);
            }
            let body = json.get_or_insert_with(|| self.json(&known, leader.is_none()));
            let body = body.replace(&SEQUENCE.to_string(), &sequence.to_string());
            let request = |url: &str| self.agent.http.post(format!("{url}/v1/report")).body(body.clone());
            if let Some(Receipt { position, .. }) = self.agent.ask(request).await
                && leader != Some(position.term)
            {
                // Each leader gets the lists of software once.
                (leader, json) = (leader.is_none().then_some(position.term), None);
            }
            sleep(every.saturating_sub(began.elapsed())).await;
        }
    }

    fn json(&self, desired: &DesiredState, has_lists: bool) -> String {
        let instances = self.services.iter().map(|service| {
            let assignments = desired.instances.get(&service.name).map_or(&[][..], |own| &own.assignments);
            (service.name.clone(), Some(instance(service, assignments, has_lists)))
        });
        let report = NodeReport {
            sequence: SEQUENCE,
            processes: Some(Vec::new()),
            software: Some(Vec::new()),
            lists_software: true,
            instances: Some(instances.collect()),
            ..NodeReport::default()
        };
        serde_json::to_string(&report).expect("all keys are strings")
    }
}

fn instance(service: &Service, assignments: &[Assignment], has_list: bool) -> NodeReport {
    let builds = service.files.iter().map(|file| file.build.clone()).collect();
    let group = ProcessGroup {
        name: service.name.clone(),
        count: 1,
        pids: vec![4711],
        builds,
        fixes: BTreeMap::new(),
    };
    let instances = vec![Instance { service: 0, is_covered: true, processes: group.clone() }];
    let is_on = |assignment: &Assignment| assignment.order.is_some_and(|order| order.desired == Desired::On);
    let patches = assignments.iter().map(|assignment| PatchReport {
        rollout: assignment.rollout.clone(),
        generation: assignment.order.map_or_default(|order| order.generation),
        observed: if is_on(assignment) { Observed::On } else { Observed::Removed },
        ready: true,
        processes: 1,
        ..PatchReport::default()
    });
    let fixes = assignments.iter().map(|assignment| {
        let state = if is_on(assignment) { Protection::Patched } else { Protection::Exposed };
        (assignment.bundle.clone(), Finding { state, build: service.files[0].build.clone(), why: None })
    });
    let signals = SIGNALS.map(|name| (name.to_owned(), Reading::Gauge(1.0))).into();
    NodeReport {
        patches: patches.collect(),
        processes: Some(vec![ProcessGroup { fixes: fixes.collect(), ..group }]),
        software: has_list.then(|| vec![service.clone()]),
        listing: has_list.then(|| Listing { instances, ..Listing::default() }.into()),
        lists_software: true,
        samples: vec![Sample { sequence: SEQUENCE, age_ms: 0, signals }],
        ..NodeReport::default()
    }
}
