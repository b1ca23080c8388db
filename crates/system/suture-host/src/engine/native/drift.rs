//! Compares the code of running processes with their builds and patches, without stopping them.
//!
//! ```text
//!  bundles ─► deltas ─► patches   each patch image against its delta, linked again
//!                │         └─► what the patches wrote ─► code   each mapping against its file
//!                └────► fix       a build that claims a fix against the delta's code
//!                       classes   the patches of a JVM against their deltas
//!                       other_builds   the same for any other build of that program
//! ```

mod bytes;
mod classes;
mod code;
mod findings;
mod fix;
mod other_builds;
mod patches;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_delta::Delta;
use suture_fleet_api::node::MemoryAudit;
use suture_livepatch::outcome::Refusal;
use suture_process::TargetProcess;

use self::findings::Findings;
use self::other_builds::OtherBuilds;
pub use self::other_builds::other_builds;
use crate::Failure;
use crate::trust::permission;

/// Time for an operation to finish before a process that differs is compared again.
const SECOND_LOOK_AFTER: Duration = Duration::from_millis(250);

/// Deltas by their ids.
type Deltas = BTreeMap<String, Delta>;

/// What the processes are compared with.
#[derive(Default)]
struct Known {
    deltas: Deltas,
    /// These explain only the code that a reverted patch leaves.
    withdrawn: Deltas,
    /// Those for jars.
    of_jars: Deltas,
}

/// Audits the processes `pids`. `bundles` are the files of the patches that they may have, and
/// `withdrawn` those of patches that they may have had. The result has no id.
pub fn audit(bundles: &[PathBuf], withdrawn: &[PathBuf], pids: &[i32]) -> MemoryAudit {
    let (mut all, mut known) = (Findings::default(), Known::default());
    let mut ids = Vec::<Vec<String>>::new();
    for path in bundles {
        match read(path) {
            Ok(deltas) => {
                let (of_jars, deltas): (Deltas, Deltas) =
                    deltas.into_iter().partition(|(_, delta)| delta.meta.jvm.is_some());
                known.of_jars.extend(of_jars);
                ids.push(deltas.keys().cloned().collect());
                known.deltas.extend(deltas);
            }
            Err(failure) => all.unchecked.push(failure.in_one_line()),
        }
    }
    // A file that can't be read matters only to a process with its code, which is then listed.
    known.withdrawn = withdrawn.iter().flat_map(|path| read(path)).flatten().collect();
    let patches = ids.iter().map(|ids| ids.iter().map(|id| (id.as_str(), &known.deltas[id])).collect());
    let mut others = OtherBuilds::new(patches.collect());
    let mut look = |pid| look(pid, &known, &mut others);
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

fn look(pid: i32, known: &Known, others: &mut OtherBuilds<'_>) -> Result<Findings, Refusal> {
    let target = TargetProcess::examine(pid)?;
    let mut found = Findings::default();
    classes::compare(pid, &known.of_jars, &mut found);
    let written = patches::compare(&target, &known.deltas, &known.withdrawn, &mut found);
    fix::compare(&target, &known.deltas, &mut found);
    others.compare(&target, &mut found);
    code::compare(&target, &written, &mut found);
    Ok(found)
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
