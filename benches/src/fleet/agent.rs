//! One simulated agent. It polls, fetches, reports and reconnects as the real one does.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rand::RngExt;
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use suture_agent::{FIRST_REPORT_WAIT, calls_for_report, reconnect_delay, report_interval};
use suture_fleet_api::exposure::{Finding, ProcessGroup, Protection};
use suture_fleet_api::node::{Assignment, DesiredState, NodeReport, PatchReport, Receipt};
use suture_fleet_api::signal::Sample;
use suture_rollout::{Desired, Observed, Order};
use suture_transport::Endpoint;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::service::{Behaviour, chance};
use crate::Failure;

/// The time that an order is taken to need.
const WORK: Duration = Duration::from_millis(50);
const SECOND: Duration = Duration::from_secs(1);

pub(super) struct Agent {
    pub(super) http: Client,
    urls: Vec<String>,
    behaviour: Behaviour,
    state: Mutex<State>,
    is_report_due: Notify,
    reported: Notify,
}

#[derive(Default)]
pub(super) struct State {
    /// Each new order, and when it arrived.
    pub(super) orders: Vec<(Order, Instant)>,
    pub(super) receipts: u64,
    pub(super) failures: u64,
    patches: Vec<PatchReport>,
    processes: ProcessGroup,
    samples: Vec<(Instant, Sample)>,
    report_every_ms: u32,
    is_poll_failing: bool,
    /// The index of the URL that answered last.
    replica: usize,
}

impl Agent {
    pub(super) fn new(
        endpoint: &Endpoint,
        certificate: &str,
        key: &str,
        behaviour: Behaviour,
    ) -> Result<Self, Failure> {
        let tls = endpoint.tls(Some((certificate, key)))?;
        let http = Client::builder().tls_backend_preconfigured(tls).no_proxy().build()?;
        Ok(Self {
            http,
            urls: endpoint.urls.clone(),
            behaviour,
            state: Mutex::default(),
            is_report_due: Notify::new(),
            reported: Notify::new(),
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When it first got such an order.
    pub(super) fn ordered(&self, wanted: impl Fn(Order) -> bool) -> Option<Instant> {
        self.state().orders.iter().find(|(order, _)| wanted(*order)).map(|(_, arrived)| *arrived)
    }

    pub(super) async fn run(self: Arc<Self>) {
        sleep(SECOND.mul_f64(chance().random())).await;
        tokio::join!(self.follow(), self.report(), self.sample());
    }

    async fn follow(&self) {
        let (mut known, mut failures) = (DesiredState::default(), 0);
        loop {
            let request = |url: &str| self.http.get(format!("{url}/v1/desired?version={}", known.version));
            let answer = self.ask::<DesiredState>(request).await;
            self.state().is_poll_failing = answer.is_none();
            let Some(desired) = answer else {
                known.version.clear();
                failures += 1;
                sleep(reconnect_delay(failures, chance().random())).await;
                continue;
            };
            failures = 0;
            if desired.version != known.version {
                self.state().report_every_ms = desired.report_every_ms;
                let (is_due, reported) = (calls_for_report(&known, &desired), self.reported.notified());
                if is_due {
                    self.is_report_due.notify_one();
                }
                let mut patches = Vec::new();
                for assignment in &desired.assignments {
                    patches.push(self.obey(assignment).await);
                }
                self.state().processes = processes(&desired.assignments, &patches);
                if std::mem::replace(&mut self.state().patches, patches.clone()) != patches {
                    self.is_report_due.notify_one();
                }
                if is_due {
                    _ = timeout(FIRST_REPORT_WAIT, reported).await;
                }
                known = desired;
            }
        }
    }

    async fn obey(&self, assignment: &Assignment) -> PatchReport {
        let known = self.state().patches.iter().find(|patch| patch.rollout == assignment.rollout).cloned();
        let mut patch =
            PatchReport { rollout: assignment.rollout.clone(), processes: 1, ..known.unwrap_or_default() };
        if !patch.ready {
            for digest in [&assignment.bundle, &assignment.statements] {
                while self.send(|url| self.http.get(format!("{url}/v1/files/{digest}"))).await.is_none() {
                    sleep(SECOND).await;
                }
            }
            patch.ready = true;
        }
        let Some(order) = assignment.order.filter(|order| order.generation > patch.generation) else {
            return patch;
        };
        self.state().orders.push((order, Instant::now()));
        sleep(WORK).await;
        let observed = match order.desired {
            Desired::On => Observed::On,
            Desired::Dark => Observed::Dark,
            Desired::Off => Observed::Off,
            Desired::Removed => Observed::Removed,
        };
        let crashed = self.behaviour == Behaviour::Crashes && observed != Observed::Removed;
        let harm = crashed.then(|| "the process ended with SIGSEGV".to_owned());
        PatchReport { generation: order.generation, observed, harm, pause_us: Some(150), ..patch }
    }

    async fn report(&self) {
        let mut report =
            NodeReport { version: env!("CARGO_PKG_VERSION").to_owned(), ..NodeReport::default() };
        let (mut failures, mut pause) = (0, report_interval(0));
        loop {
            _ = timeout(pause, self.is_report_due.notified()).await;
            let aged = |(taken, sample): &(Instant, Sample)| Sample {
                age_ms: taken.elapsed().as_millis() as u32,
                ..sample.clone()
            };
            report.sequence += 1;
            report.samples = self.state().samples.iter().map(aged).collect();
            report.patches.clone_from(&self.state().patches);
            report.processes = Some(vec![self.state().processes.clone()]);
            let sent = Instant::now();
            let answer = self.ask(|url| self.http.post(format!("{url}/v1/report")).json(&report)).await;
            pause = if let Some(Receipt { position, .. }) = answer {
                (failures, report.seen) = (0, report.seen.max(position));
                let mut state = self.state();
                state.samples.drain(..report.samples.len());
                state.receipts += 1;
                self.reported.notify_waiters();
                report_interval(state.report_every_ms).saturating_sub(sent.elapsed())
            } else if self.state().is_poll_failing {
                report_interval(0)
            } else {
                failures += 1;
                reconnect_delay(failures, chance().random())
            };
        }
    }

    async fn sample(&self) {
        let (mut seconds, mut chance) = (tokio::time::interval(SECOND), chance());
        for sequence in 1..=u64::MAX {
            let taken = seconds.tick().await.into_std();
            let mut state = self.state();
            let is_patched = state.patches.iter().any(|patch| patch.observed == Observed::On);
            let signals = self.behaviour.signals(sequence, is_patched, &mut chance);
            state.samples.push((taken, Sample { sequence, age_ms: 0, signals }));
        }
    }

    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        request: impl Fn(&str) -> RequestBuilder,
    ) -> Option<T> {
        serde_json::from_slice(&self.send(request).await?).ok()
    }

    /// The answer of the first replica that gives one.
    async fn send(&self, request: impl Fn(&str) -> RequestBuilder) -> Option<Vec<u8>> {
        let first = self.state().replica;
        for replica in (first..self.urls.len()).chain(0..first) {
            let answer =
                async { request(&self.urls[replica]).send().await?.error_for_status()?.bytes().await };
            if let Ok(body) = answer.await {
                self.state().replica = replica;
                return Some(body.into());
            }
        }
        self.state().failures += 1;
        None
    }
}

/// The one process of a node, with the fix of each patch that is on.
fn processes(assignments: &[Assignment], patches: &[PatchReport]) -> ProcessGroup {
    let build = "0123456789".repeat(4);
    let fixes = assignments.iter().zip(patches).map(|(assignment, patch)| {
        let state = if patch.observed == Observed::On { Protection::Patched } else { Protection::Exposed };
        (assignment.bundle.clone(), Finding { state, build: build.clone(), why: None })
    });
    let fixes = fixes.collect();
    ProcessGroup { name: "web".to_owned(), count: 1, pids: vec![4711], builds: vec![build], fixes }
}
