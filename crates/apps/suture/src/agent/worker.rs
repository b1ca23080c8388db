//! The worker process, which does one job. It reads requests as JSON lines, and exits after its
//! first answer.

use std::io::{self, BufRead as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use suture_agent::member::DataJob;
use suture_agent::{Bundle, DataBoundary, Delta, Goal, Road, Verdict};
use suture_authorization::Patch;
use suture_delta::model::BuildKind;
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::operation::entries::subject;
use suture_host::operation::operate::{self, OperationRequest, StopOptions, Targets};
use suture_host::operation::patch_name::PatchName;
use suture_host::operation::processes::Selection;
use suture_host::operation::row::Row;
use suture_host::trust::{freshness, permission, trust_dir};
use suture_livepatch::operation as livepatch;
use suture_livepatch::outcome::End;
use suture_livepatch::switch::Direction;
use suture_process::{Readiness, TargetProcess};

use super::permit::{Point, Trust, permit, road};
use super::releases::{self, Candidate};
use super::{OPERATION_TIMEOUT, data, inputs};
use crate::console::Console;
use crate::exit::Exit;

/// How long an authorization stays valid while its files are unchanged. Rules may depend on the
/// time.
const PERMISSION_AGE_MAX: Duration = Duration::from_mins(1);

/// A process younger than this is patched at real-time priority, if possible before it gets busy.
const JUST_STARTED: Duration = Duration::from_secs(2);

/// A request from the agent to a worker.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Get ready to apply this bundle. There is no answer.
    Prepare(Prepare),
    /// Describe these files, and report whether they may run.
    Catalog(Prepare),
    /// Operate on processes.
    Operate(Operation),
    /// Work on the data of services, with the checkpoints in this directory.
    Data(PathBuf, DataJob),
    /// Look for the fixes of these bundles in other builds that these processes run.
    Search { bundles: Vec<PathBuf>, processes: Vec<Candidate> },
    /// Compare the code of these processes with their builds and these bundles.
    Audit { bundles: Vec<PathBuf>, withdrawn: Vec<PathBuf>, pids: Vec<i32> },
}

/// Bundle files, and the trust settings for authorizing them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Prepare {
    pub(super) files: Vec<PathBuf>,
    pub(super) trust: Trust,
}

/// An operation with one bundle.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Operation {
    pub(super) file: PathBuf,
    /// The SHA-256 of the bundle. If the file has changed since, `ids` still identifies its
    /// patches.
    pub(super) bundle: String,
    pub(super) ids: Vec<String>,
    pub(super) goal: Target,
    /// Whether it replaces older patches.
    pub(super) replace: bool,
    /// The ids of the patches that stay beside it.
    #[serde(default)]
    pub(super) beside: Vec<String>,
    pub(super) pids: Vec<i32>,
    pub(super) trust: Trust,
    pub(super) point: Option<Box<Point>>,
}

/// The state that the patch should reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Target {
    On,
    Dark,
    Off,
    Removed,
}

impl From<Goal> for Target {
    fn from(goal: Goal) -> Self {
        match goal {
            Goal::Apply { dark: false, .. } => Self::On,
            Goal::Apply { dark: true, .. } => Self::Dark,
            Goal::Off => Self::Off,
            Goal::Revert => Self::Removed,
        }
    }
}

/// The result for one process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ProcessResult {
    pub(super) pid: i32,
    pub(super) refusal: Option<Reason>,
    /// The longest stop and the time in hooks. A process with one busy thread stands still for both.
    pub(super) pause_us: u64,
}

/// Why something was not done.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Reason {
    pub(super) code: String,
    pub(super) why: String,
    pub(super) help: Option<String>,
}

impl From<&Failure> for Reason {
    fn from(failure: &Failure) -> Self {
        Self { code: failure.code.to_owned(), why: failure.in_one_line(), help: failure.help.clone() }
    }
}

/// Reads requests from stdin, and prints the answer.
pub(crate) fn run(console: &Console) -> Result<Exit, Failure> {
    let mut ready: Option<Ready> = None;
    // Held until the worker exits. If the kernel denies the events, the operation only takes
    // longer.
    let mut _kernel = None;
    for line in io::stdin().lock().lines() {
        let line = line.map_err(|error| Failure::unexpected("no request can be read").why(&error))?;
        let request: Request = serde_json::from_str(&line)
            .map_err(|error| Failure::usage("the request can't be used").why(&error))?;
        match request {
            Request::Prepare(prepare) => {
                _kernel = Readiness::begin().ok();
                ready = prepare.files.first().and_then(|file| Ready::new(file, &prepare));
            }
            Request::Catalog(request) => {
                let bundles: Vec<Bundle> = request.files.iter().map(|file| bundle(file, &request)).collect();
                answer(console, &bundles)?;
                break;
            }
            Request::Data(directory, job) => {
                answer(console, &data::work(&directory, &job))?;
                break;
            }
            Request::Audit { bundles, withdrawn, pids } => {
                answer(console, &suture_host::drift::audit(&bundles, &withdrawn, &pids))?;
                break;
            }
            Request::Search { bundles, processes } => {
                answer(console, &releases::search(&bundles, &processes))?;
                break;
            }
            Request::Operate(operation) => {
                answer(console, &operated(&operation, ready.take()))?;
                break;
            }
        }
    }
    Ok(Exit::Done)
}

fn answer(console: &Console, answer: &impl Serialize) -> Result<(), Failure> {
    let line = serde_json::to_string(answer)
        .map_err(|error| Failure::unexpected("the answer can't be written").why(&error))?;
    console.print(&format!("{line}\n"))
}

/// A patch that was read and authorized in advance.
struct Ready {
    file: PathBuf,
    patch: Patch,
    inputs: inputs::Fingerprint,
    since: Instant,
}

impl Ready {
    fn new(file: &Path, request: &Prepare) -> Option<Self> {
        let inputs = inputs::of_patch(file, request.trust.directory.as_deref());
        let patch = permission::read_patch(file).ok()?;
        permit(&patch, file, &request.trust, false, None).ok()?;
        // Warm up: examining any process pages in the code that the operation will need.
        let _ = TargetProcess::examine(std::os::unix::process::parent_id() as i32);
        Some(Self { file: file.to_owned(), patch, inputs, since: Instant::now() })
    }

    /// Returns the patch if it matches `operation` and its authorization is still valid.
    fn patch_for(self, operation: &Operation) -> Option<Patch> {
        let is_same = self.file == operation.file
            && self.patch.digest.to_string() == operation.bundle
            && self.since.elapsed() < PERMISSION_AGE_MAX
            && is_fresh(operation)
            && self.inputs == inputs::of_patch(&operation.file, operation.trust.directory.as_deref());
        is_same.then_some(self.patch)
    }
}

/// Whether the files fetched from a channel, if any, have not expired.
fn is_fresh(operation: &Operation) -> bool {
    trust_dir::find(operation.trust.directory.as_deref())
        .is_none_or(|directory| freshness::require(&directory, &operation.file).is_ok())
}

/// Describes a bundle file, and decides whether it may run.
fn bundle(file: &Path, request: &Prepare) -> Bundle {
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let refused = |failure: &Failure| {
        let Reason { code, why, help } = failure.into();
        Verdict::Refused { code, why, help }
    };
    let boundary = || if request.trust.in_fleet { data::boundary(file) } else { Ok(DataBoundary::default()) };
    let (patch, data) = match permission::read_patch(file).and_then(|patch| Ok((patch, boundary()?))) {
        Ok(read) => read,
        Err(failure) => {
            // An unreadable bundle has no digest, so its file name identifies it.
            return Bundle {
                digest: name.clone(),
                file: name,
                deltas: Vec::new(),
                verdict: refused(&failure),
                data: DataBoundary::default(),
                road: Road::default(),
            };
        }
    };
    let (verdict, road) = match road(&patch, file, &request.trust) {
        Ok(road) => (Verdict::Allowed, road),
        Err(failure) => (refused(&failure), Road::default()),
    };
    let are_libraries = patch.deltas.iter().map(|(delta, _)| delta.meta.old.kind == BuildKind::SharedLibrary);
    let deltas =
        patch.fix().parts.into_iter().zip(are_libraries).map(|(part, is_one)| Delta::new(part, is_one));
    Bundle { file: name, digest: patch.digest.to_string(), deltas: deltas.collect(), data, verdict, road }
}

/// Runs the operation, and returns a result for each process. A failure of the whole operation is
/// reported for every process.
fn operated(operation: &Operation, ready: Option<Ready>) -> Vec<ProcessResult> {
    match operate(operation, ready) {
        Ok(results) => results,
        Err(failure) => {
            let result =
                |pid: &i32| ProcessResult { pid: *pid, refusal: Some((&failure).into()), pause_us: 0 };
            operation.pids.iter().map(result).collect()
        }
    }
}

fn operate(operation: &Operation, ready: Option<Ready>) -> Result<Vec<ProcessResult>, Failure> {
    let (name, goal) = match operation.goal {
        Target::On => ("process.apply", livepatch::Goal::Apply { dark: false }),
        Target::Dark => ("process.apply", livepatch::Goal::Apply { dark: true }),
        Target::Off => ("process.toggle", livepatch::Goal::Toggle(Direction::Off)),
        Target::Removed => ("process.revert", livepatch::Goal::Revert),
    };
    let is_rollback = matches!(operation.goal, Target::Off | Target::Removed);
    let is_young = |pid: &i32| suture_process::age(*pid).is_some_and(|age| age < JUST_STARTED);
    let are_young = operation.pids.iter().all(is_young);
    if are_young {
        suture_process::use_realtime_priority();
    }
    let act = Act::begin(name, is_rollback, &|text| tracing::warn!("{text}"))?;
    let done = patches(operation, ready, is_rollback).and_then(|patches| {
        let mut rows = Vec::new();
        for patch in &patches {
            if let PatchName::File(patch) = patch {
                act.on(subject(patch));
            }
            let targets = Targets::Chosen(Selection { pids: operation.pids.clone(), ..Selection::default() });
            // A new process has few threads. Stopping them all is faster than finding out which are
            // blocked.
            let patience = StopOptions { deadline: OPERATION_TIMEOUT, stop_all: are_young };
            rows.extend(
                operate::run(
                    OperationRequest { goal, replace: operation.replace, beside: &operation.beside },
                    patch,
                    &targets,
                    patience,
                    &act,
                )?
                .rows,
            );
        }
        Ok(rows)
    });
    let outcome = match &done {
        Ok(rows) => Exit::of_rows(rows).outcome(None),
        Err(failure) => Exit::of(failure).outcome(Some(failure.code)),
    };
    // The operation has taken effect anyway. The next one adds its entry to the log.
    act.end(&outcome).unwrap_or_else(|failure| tracing::error!("{failure}"));
    Ok(done?.iter().map(result).collect())
}

/// Reads and authorizes the patch. A rollback needs no authorization, and falls back to the patch
/// ids if the file is unreadable or changed.
fn patches(
    operation: &Operation,
    ready: Option<Ready>,
    is_rollback: bool,
) -> Result<Vec<PatchName>, Failure> {
    if let Some(patch) = ready.and_then(|ready| ready.patch_for(operation)) {
        return Ok(vec![PatchName::File(Box::new(patch))]);
    }
    let changed = || {
        Failure::refused(format!("`{}` has changed", operation.file.display()))
            .with_code("changed")
            .why("it is not the file that was checked")
    };
    let patch = permission::read_patch(&operation.file).and_then(|patch| {
        if patch.digest.to_string() == operation.bundle { Ok(patch) } else { Err(changed()) }
    });
    match patch {
        Ok(patch) => {
            if !is_rollback {
                let dark = operation.goal == Target::Dark;
                permit(&patch, &operation.file, &operation.trust, dark, operation.point.as_deref())?;
            }
            Ok(vec![PatchName::File(Box::new(patch))])
        }
        Err(_) if is_rollback => Ok(operation.ids.iter().rev().cloned().map(PatchName::Id).collect()),
        Err(failure) => Err(failure),
    }
}

fn result(row: &Row) -> ProcessResult {
    let refusal = match &row.outcome.end {
        End::Done | End::Already => None,
        End::Failed(why) => Some(Reason { code: "unexpected".to_owned(), why: why.to_string(), help: None }),
        End::Refused(refusal) => {
            let explained = row.explained(refusal);
            Some(Reason {
                code: refusal.code().to_owned(),
                why: explained.reason,
                help: Some(explained.help),
            })
        }
    };
    let pause_us = row.outcome.pause_us + 1000 * u64::from(row.outcome.hooks_ms.unwrap_or(0));
    ProcessResult { pid: row.pid, refusal, pause_us }
}
