//! Has each engine compare running processes with their builds and patches, and keeps what a second look confirms.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_delta::Delta;
use suture_fleet_api::node::MemoryAudit;

use super::Engine;
use super::findings::Findings;
use super::outcome::Refusal;
use crate::Failure;
use crate::trust::permission;

/// Time for an operation to finish before a process that differs is compared again.
const SECOND_LOOK_AFTER: Duration = Duration::from_millis(250);

/// Deltas by their ids.
pub(in crate::engine) type Deltas = BTreeMap<String, Delta>;

/// Compares the process with an id.
pub(in crate::engine) type Auditor<'k> = Box<dyn FnMut(i32, &mut Findings) -> Result<(), Refusal> + 'k>;

/// What one engine compares the processes with.
pub(in crate::engine) struct Known {
    pub(in crate::engine) deltas: Deltas,
    /// Their ids, for each bundle.
    pub(in crate::engine) bundles: Vec<Vec<String>>,
    /// These explain only the code that a reverted patch leaves.
    pub(in crate::engine) withdrawn: Deltas,
}

impl Known {
    /// Takes out the deltas that are for an engine.
    fn take(engine: &dyn Engine, bundles: &mut [Deltas], withdrawn: &mut Deltas) -> Self {
        let take = |all: &mut Deltas| all.extract_if(.., |_, delta| engine.takes(delta)).collect::<Deltas>();
        let own: Vec<_> = bundles.iter_mut().map(take).collect();
        Self {
            bundles: own.iter().map(|deltas| deltas.keys().cloned().collect()).collect(),
            deltas: own.into_iter().flatten().collect(),
            withdrawn: take(withdrawn),
        }
    }
}

pub(in crate::engine) fn audit(
    engines: &[&dyn Engine],
    bundles: &[PathBuf],
    withdrawn: &[PathBuf],
    pids: &[i32],
) -> MemoryAudit {
    let (mut all, mut deltas) = (Findings::default(), Vec::new());
    for path in bundles {
        match read(path) {
            Ok(own) => deltas.push(own),
            Err(failure) => all.unchecked.push(failure.in_one_line()),
        }
    }
    // A file that can't be read matters only to a process with its code, which is then listed.
    let mut withdrawn = withdrawn.iter().flat_map(|path| read(path)).flatten().collect();
    let known: Vec<_> = engines.iter().map(|own| Known::take(*own, &mut deltas, &mut withdrawn)).collect();
    let mut auditors: Vec<_> = engines.iter().zip(&known).map(|(own, known)| own.auditor(known)).collect();
    let mut look = |pid| {
        let mut found = Findings::default();
        for compare in &mut auditors {
            compare(pid, &mut found)?;
        }
        Ok(found)
    };
    let pids: BTreeSet<i32> = pids.iter().copied().collect();
    let first: Vec<_> = pids.iter().map(|pid| look(*pid)).collect();
    if first.iter().flatten().any(|found| !found.drift.is_empty()) {
        std::thread::sleep(SECOND_LOOK_AFTER);
    }
    let mut processes = 0;
    for (pid, first) in pids.into_iter().zip(first) {
        let process = format!("process {pid} ({})", suture_os::process::name(pid));
        match first.and_then(|first| confirm(first, || look(pid))) {
            Ok(found) => {
                processes += 1;
                all.add(&process, found);
            }
            // A process that has ended has no code.
            Err(_) if !suture_os::process::runs_a_program(pid) => {}
            Err(why) => all.unchecked.push(format!("{process}: {why}")),
        }
    }
    all.into_audit(processes)
}

fn read(bundle: &Path) -> Result<Deltas, Failure> {
    let payloads = permission::read_patch(bundle)?.payloads.into_iter();
    Ok(payloads.filter_map(|(payload, facts)| Some((facts.id, payload.delta()?.clone()))).collect())
}

/// Keeps the drift that a second look shows too. The first may have met an operation or a `dlclose`.
fn confirm(first: Findings, look: impl FnOnce() -> Result<Findings, Refusal>) -> Result<Findings, Refusal> {
    if first.drift.is_empty() {
        return Ok(first);
    }
    let Findings { drift, mut unchecked } = look()?;
    let (drift, new): (Vec<_>, Vec<_>) = drift.into_iter().partition(|line| first.drift.contains(line));
    unchecked.extend(new.iter().map(|line| format!("it changed during the audit: {line}")));
    Ok(Findings { drift, unchecked })
}
