//! Sends the reports. Each has the machine and all of its instances.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_agent::{Sequence, report_interval};
use suture_fleet_api::ErrorKind;
use suture_fleet_api::node::{NodeReport, Position, Receipt, Remedy};
use suture_fleet_api::signal::Sample;
use suture_host::files;
use suture_rollout::Term;
use suture_signals::Sampler;

use super::sample::{EVERY as SAMPLE_EVERY, KEPT_MAX};
use super::software::Software;
use super::{Link, REQUEST_GAP, Retry, Shared, Unit};

/// The most samples in one report.
const SAMPLES_MAX: usize = 4000;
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
    /// The term of the last receipt, and the name that the node had.
    leader: Option<(Term, Option<String>)>,
    /// For the machine and each instance, by name.
    sent: BTreeMap<String, Sent>,
    /// No filter is sent before this time.
    next_filter: Instant,
}

/// What the server has of the machine or of one instance.
#[derive(Default)]
struct Sent {
    /// The list of software that the leader has taken.
    listed: Option<Arc<Software>>,
    /// The list in the last report.
    offered: Option<Arc<Software>>,
    /// The number of the last report with its list.
    turn: u64,
    /// The filter of the list which the server has asked for.
    wanted_filter: Option<usize>,
    /// The samples without a receipt, and when they were taken.
    samples: VecDeque<(Instant, Sample)>,
}

impl Sent {
    fn lacks(&self, unit: &Unit) -> bool {
        let is_new = |list| self.listed.as_ref().is_none_or(|known| !Arc::ptr_eq(known, list));
        unit.outbox.lists_software
            && unit.outbox.patches.is_some()
            && unit.software.as_ref().is_some_and(is_new)
    }

    fn report(&self, Unit { outbox, unloaded, .. }: &Unit, filter: Option<usize>) -> Option<NodeReport> {
        let aged = |(taken, sample): &(Instant, Sample)| Sample {
            age_ms: u32::try_from(taken.elapsed().as_millis()).unwrap_or(u32::MAX),
            ..sample.clone()
        };
        Some(NodeReport {
            patches: outbox.patches.clone()?,
            groups: outbox.groups.clone(),
            consensus: outbox.consensus.clone(),
            signals: Sampler::names(&outbox.signals),
            processes: Some(outbox.processes.clone()),
            software: self.offered.as_ref().map(|list| list.services.clone()),
            listing: self.offered.as_ref().map(|list| Box::new(list.listing.clone())),
            lists_software: outbox.lists_software,
            linked: filter.and_then(|index| self.listed.as_ref()?.filters.get(index).cloned().map(Box::new)),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            samples: self.samples.iter().map(aged).collect(),
            unloaded: unloaded.clone(),
            audit: outbox.audit.clone(),
            incarnation: outbox.incarnation.clone().map(Box::new),
            ..NodeReport::default()
        })
    }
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
        leader: None,
        sent: BTreeMap::new(),
        next_filter: Instant::now(),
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
            drop(self.link.wait(pause, |shared| {
                shared.is_report_due || follows_samples && !shared.units[""].samples.is_empty()
            }));
            follows_samples = false;
            let client = self.link.client();
            let Some((report, has_filter)) = self.report() else { continue };
            self.store();
            let sent = Instant::now();
            let answer = client.report(&report);
            self.link
                .problem("report", answer.as_ref().err().map(|why| format!("no reports can be sent: {why}")));
            // Samples that the server refuses must not keep the rest of a report from it.
            if !answer.as_ref().is_err_and(|why| why.code != ErrorKind::BadInput) {
                self.sent.values_mut().for_each(|sent| sent.samples.clear());
            }
            if answer.is_err() && has_filter {
                self.next_filter = Instant::now() + FILTER_RETRY_AFTER;
            }
            sleep(REQUEST_GAP.saturating_sub(sent.elapsed()));
            pause = if let Ok(receipt) = answer {
                (retry, self.seen) = (Retry::default(), self.seen.max(receipt.position));
                self.receipt = receipt.number;
                let is_ignored =
                    report.instances.is_some() && receipt.instances.is_none() && receipt.cloned.is_none();
                self.link.problem(
                    "instances",
                    is_ignored.then(|| {
                        "the server is of an earlier release, and patches no instances; upgrade it".to_owned()
                    }),
                );
                self.link.problem("cloned", receipt.cloned.map(|_| CLONED.to_owned()));
                let mut shared = self.link.lock();
                shared.must_rejoin =
                    receipt.cloned.is_some_and(|remedy| shared.must_rejoin || remedy == Remedy::Rejoin);
                shared.is_report_due |= self.take_receipt(&receipt, &shared, sent >= self.next_filter);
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

    /// Returns whether the server lacks a list or a filter that the next report would have.
    fn take_receipt(&mut self, receipt: &Receipt, shared: &Shared, sends_filters: bool) -> bool {
        let leader = (receipt.position.term, shared.node.clone());
        let is_same = self.leader.replace(leader.clone()) == Some(leader);
        let (mut is_due, mut is_ignored) = (false, false);
        for (name, sent) in &mut self.sent {
            // The server ignores the list of a clone, and of a pod that it doesn't know yet.
            let of_instance = receipt.instances.as_ref().and_then(|all| all.get(name).copied());
            let taken = if name.is_empty() {
                receipt.cloned.is_none().then_some(receipt.wants_linked)
            } else {
                of_instance
            };
            is_ignored |= sent.offered.is_some() && taken.is_none();
            sent.listed =
                sent.offered.take().or(sent.listed.take().filter(|_| is_same)).filter(|_| taken.is_some());
            sent.wanted_filter = taken.flatten().filter(|_| sends_filters);
            is_due |=
                sent.wanted_filter.is_some() || shared.units.get(name).is_some_and(|unit| sent.lacks(unit));
        }
        is_due && !is_ignored
    }

    /// The next report, and whether it has a filter. One list and one filter fit into it.
    fn report(&mut self) -> Option<(NodeReport, bool)> {
        let shared = &mut *self.link.lock();
        shared.is_report_due = false;
        self.sent.retain(|name, _| shared.units.contains_key(name));
        let samples_max = KEPT_MAX.min(SAMPLES_MAX / shared.units.len());
        for (name, unit) in &mut shared.units {
            let sent = self.sent.entry(name.clone()).or_default();
            let numbered =
                |(taken, signals)| (taken, Sample { sequence: self.sequence.take(), age_ms: 0, signals });
            sent.samples.extend(unit.samples.drain(..).map(numbered));
            sent.samples.drain(..sent.samples.len().saturating_sub(samples_max));
            sent.offered = None;
        }
        let sequence = self.sequence.take();
        let lacking =
            self.sent.values_mut().zip(shared.units.values()).filter(|(sent, unit)| sent.lacks(unit));
        if let Some((sent, unit)) = lacking.min_by_key(|(sent, _)| sent.turn) {
            (sent.offered, sent.turn) = (unit.software.clone(), sequence);
        }
        let (mut all, mut has_filter) = (BTreeMap::new(), false);
        for (sent, (name, unit)) in self.sent.values_mut().zip(&shared.units) {
            let filter = sent.wanted_filter.take_if(|_| !has_filter);
            has_filter |= filter.is_some();
            all.insert(name.clone(), sent.report(unit, filter));
        }
        let own = all.remove("")??;
        let instances = shared.machine().scope.is_some().then_some(all);
        Some((
            NodeReport {
                sequence,
                machine: Some(machine()),
                receipt: self.receipt,
                seen: self.seen,
                instances,
                ..own
            },
            has_filter,
        ))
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
