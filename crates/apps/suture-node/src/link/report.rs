//! Measures the signals each second, and sends the reports.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_agent::{Sequence, report_interval};
use suture_fleet_api::ErrorKind;
use suture_fleet_api::node::{NodeReport, Position, Remedy};
use suture_fleet_api::signal::Sample;
use suture_host::files;
use suture_rollout::Term;
use suture_signals::Sampler;

use super::software::Software;
use super::{Link, REQUEST_GAP, Retry};

const SAMPLE_EVERY: Duration = Duration::from_secs(1);
/// How many samples wait for a server that is away.
const SAMPLES_MAX: usize = 120;
/// The least time between two writes of the server's position.
const STORE_EVERY: Duration = Duration::from_secs(5);
/// On a slow link, a large filter must not hold up every report.
const FILTER_RETRY_AFTER: Duration = Duration::from_mins(5);
const CLONED: &str = "another machine reports with the identity of this one, so neither counts as protected; \
    if this is the clone, put a token for another name into its token file";

/// `link.json`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Counters {
    fleet: String,
    block: u64,
    seen: Position,
}

struct Reporter<'a> {
    link: &'a Link,
    path: &'a Path,
    stored: Counters,
    stored_at: Instant,
    sequence: Sequence,
    seen: Position,
    /// The number of the last receipt.
    receipt: Option<u64>,
    /// The list of software that a leader has taken, with its term and the name that the node had.
    listed: Option<(Term, Option<String>, Arc<Software>)>,
    /// The filter of that list which the server has asked for.
    wanted_filter: Option<usize>,
    /// No filter is sent before this time.
    next_filter: Instant,
    /// The samples without a receipt, and when they were taken.
    samples: VecDeque<(Instant, Sample)>,
}

pub(super) fn keep(link: &Link, path: &Path) {
    // Without the file, the clock keeps the numbers rising.
    let text = files::read_text(path, "the counters").unwrap_or_default();
    let stored: Counters = serde_json::from_str(&text).unwrap_or_default();
    let sequence = Sequence::after(stored.block, Timestamp::now());
    let seen = if stored.fleet == link.fleet { stored.seen } else { Position::default() };
    Reporter {
        link,
        path,
        stored,
        stored_at: Instant::now(),
        sequence,
        seen,
        receipt: None,
        listed: None,
        wanted_filter: None,
        next_filter: Instant::now(),
        samples: VecDeque::new(),
    }
    .run();
}

/// It is read each time, because a clone of a running machine may get another host name.
fn machine() -> String {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    format!("host {}, boot {boot:.8}, agent {}", host.display(), std::process::id())
}

impl Reporter<'_> {
    fn run(&mut self) {
        let (mut retry, mut pause) = (Retry::default(), report_interval(0));
        let mut follows_samples = false;
        loop {
            drop(
                self.link.wait(pause, |shared| {
                    shared.is_report_due || follows_samples && !shared.samples.is_empty()
                }),
            );
            follows_samples = false;
            let client = self.link.client();
            let Some((report, software)) = self.report() else { continue };
            self.store();
            let sent = Instant::now();
            let answer = client.report(&report);
            self.link
                .problem("report", answer.as_ref().err().map(|why| format!("no reports can be sent: {why}")));
            // Samples that the server refuses must not keep the rest of a report from it.
            if !answer.as_ref().is_err_and(|why| why.code != ErrorKind::BadInput) {
                self.samples.clear();
            }
            if answer.is_err() && report.linked.is_some() {
                self.next_filter = Instant::now() + FILTER_RETRY_AFTER;
            }
            sleep(REQUEST_GAP.saturating_sub(sent.elapsed()));
            pause = if let Ok(receipt) = answer {
                (retry, self.seen) = (Retry::default(), self.seen.max(receipt.position));
                self.receipt = receipt.number;
                self.link.problem("cloned", receipt.cloned.map(|_| CLONED.to_owned()));
                let mut shared = self.link.lock();
                shared.must_rejoin =
                    receipt.cloned.is_some_and(|remedy| shared.must_rejoin || remedy == Remedy::Rejoin);
                let term = receipt.position.term;
                self.listed = software.map(|list| (term, shared.node.clone(), list)).or(self.listed.take());
                shared.is_report_due |=
                    self.listed.take_if(|(known, node, _)| *known != term || *node != shared.node).is_some();
                // The server ignores the list of a clone.
                self.listed.take_if(|_| receipt.cloned.is_some());
                self.wanted_filter = receipt.wants_linked.filter(|_| sent >= self.next_filter);
                shared.is_report_due |= self.wanted_filter.is_some();
                shared.last_report = Some(sent);
                self.link.changed.notify_all();
                // With one report for each sample, it goes out at once, and gates see harm a second sooner.
                let interval = report_interval(shared.report_every_ms);
                follows_samples = interval == SAMPLE_EVERY;
                (if follows_samples { interval * 3 / 2 } else { interval }).saturating_sub(sent.elapsed())
            } else if self.link.lock().problems.has("desired") {
                // The poll finds the server again, and then calls for a report.
                report_interval(0)
            } else {
                retry.delay()
            };
        }
    }

    /// The next report, and the list of software that is in it.
    fn report(&mut self) -> Option<(NodeReport, Option<Arc<Software>>)> {
        let mut shared = self.link.lock();
        shared.is_report_due = false;
        for (taken, signals) in shared.samples.drain(..) {
            self.samples.push_back((taken, Sample { sequence: self.sequence.take(), age_ms: 0, signals }));
        }
        self.samples.drain(..self.samples.len().saturating_sub(SAMPLES_MAX));
        let aged = |(taken, sample): &(Instant, Sample)| Sample {
            age_ms: u32::try_from(taken.elapsed().as_millis()).unwrap_or(u32::MAX),
            ..sample.clone()
        };
        let sent = self.listed.as_ref().map(|(.., sent)| sent);
        let lists_software = shared.outbox.lists_software;
        let software = shared
            .software
            .clone()
            .filter(|list| lists_software && sent.is_none_or(|sent| !Arc::ptr_eq(sent, list)));
        let report = NodeReport {
            patches: shared.outbox.patches.clone()?,
            groups: shared.outbox.groups.clone(),
            consensus: shared.outbox.consensus.clone(),
            signals: Sampler::names(&shared.outbox.signals),
            processes: Some(shared.outbox.processes.clone()),
            software: software.as_ref().map(|list| list.services.clone()),
            listing: software.as_ref().map(|list| Box::new(list.listing.clone())),
            lists_software,
            linked: self
                .wanted_filter
                .take()
                .and_then(|index| sent?.filters.get(index).cloned().map(Box::new)),
            sequence: self.sequence.take(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            machine: Some(machine()),
            receipt: self.receipt,
            seen: self.seen,
            samples: self.samples.iter().map(aged).collect(),
            audit: shared.outbox.audit.clone(),
        };
        Some((report, software))
    }

    /// A failure doesn't hold up the report.
    fn store(&mut self) {
        let counters =
            Counters { fleet: self.link.fleet.clone(), block: self.sequence.block(), seen: self.seen };
        if counters.block != self.stored.block
            || counters != self.stored && self.stored_at.elapsed() >= STORE_EVERY
        {
            let written = files::write(self.path, &serde_json::to_vec(&counters).unwrap_or_default());
            if written.is_ok() {
                (self.stored, self.stored_at) = (counters, Instant::now());
            }
            self.link.problem("counters", written.err().map(|failure| failure.in_one_line()));
        }
    }
}

pub(super) fn sample(link: &Link) {
    let mut settings = Vec::new();
    let mut sampler = Sampler::new(&settings);
    let (mut next, mut restarts) = (Instant::now(), (0, false));
    loop {
        let shared = link.wait(SAMPLE_EVERY, |shared| shared.outbox.patches.is_some());
        let (wanted, pids) = (shared.outbox.signals.clone(), shared.outbox.pids.clone());
        // An ordered restart is no event of the service. Its counters and its processes begin anew.
        let has_restarted = std::mem::replace(&mut restarts, shared.outbox.restarts) != restarts;
        drop(shared);
        if wanted != settings || has_restarted {
            (sampler, settings) = (Sampler::new(&wanted), wanted);
        }
        let taken = Instant::now();
        let problems = match &mut sampler {
            Ok(_) if restarts.1 => Vec::new(),
            Ok(sampler) => {
                let (signals, problems) = sampler.sample(&pids);
                let mut shared = link.lock();
                let is_evidence = shared.outbox.restarts == restarts;
                let queue = &mut shared.samples;
                queue.extend(is_evidence.then_some((taken, signals)));
                queue.drain(..queue.len().saturating_sub(SAMPLES_MAX));
                link.changed.notify_all();
                problems
            }
            Err(why) => vec![why.to_string()],
        };
        link.problem("signals", (!problems.is_empty()).then(|| problems.join("; ")));
        next = (next + SAMPLE_EVERY).max(taken + SAMPLE_EVERY / 2);
        sleep(next.saturating_duration_since(Instant::now()));
    }
}
