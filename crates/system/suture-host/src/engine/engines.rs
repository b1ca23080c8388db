//! Asks all engines, and gives their answers in the terms of the seam.

use std::any::Any;
use std::path::PathBuf;
use std::time::Duration;

use suture_audit_log::Outcome as Logged;
use suture_authorization::Patch;
use suture_fleet_api::node::MemoryAudit;
use suture_patch::{Goal, Heeded, Outcome, PatchState, Refusal, Told};

use super::live::operate::{self, Goal as LiveGoal, OperationRequest, StopOptions, Targets};
use super::live::outcome::{End, Refusal as LiveRefusal};
use super::live::patch_name::PatchName;
use super::live::process::Process;
use super::live::row::Row;
use super::live::{Engine, applied, audit, entries};
use super::{Authorize, Authorized, Examined, Operation, OtherBuild};
use crate::Failure;
use crate::audit::Act;
use crate::processes::Selection;

/// A process younger than this is patched at real-time priority, if possible before it gets busy.
const JUST_STARTED: Duration = Duration::from_secs(2);

/// Patches running processes of any kind.
pub struct Engines(pub(super) &'static [&'static dyn Engine]);

impl Engines {
    /// Finds the builds and the patches of a process, without stopping it.
    pub fn examine(&self, pid: i32) -> Result<Examined, Refusal> {
        examined(&target(pid)?)
    }

    /// Only the build-ids of [`Self::examine`], which spares the search for old code in stacks and heaps.
    pub fn builds(&self, pid: i32) -> Result<Vec<String>, Refusal> {
        let target = target(pid)?;
        match target.unreadable() {
            Some(why) => Err(refusal(&why)),
            None => Ok(target.modules().filter_map(|module| module.build).collect()),
        }
    }

    /// Makes the next operation of this process quicker, for as long as the result lives.
    pub fn warm_up(&self) -> Box<dyn Any> {
        Box::new(self.0.iter().map(|engine| engine.warm_up()).collect::<Vec<_>>())
    }

    /// Brings processes to a goal, and records that in the audit log. `authorize` runs inside that record.
    pub fn operate(
        &self,
        operation: &Operation<'_>,
        authorize: Authorize<'_>,
    ) -> Result<Vec<Outcome>, Failure> {
        let (name, goal, replace) = match operation.goal {
            Goal::Apply { dark, replace } => ("process.apply", LiveGoal::Apply { dark }, replace),
            Goal::Off => ("process.toggle", LiveGoal::Toggle { on: false }, false),
            Goal::Revert => ("process.revert", LiveGoal::Revert, false),
        };
        let is_young = |pid: &i32| suture_os::process::age(*pid).is_some_and(|age| age < JUST_STARTED);
        let are_young = operation.pids.iter().all(is_young);
        if are_young {
            for engine in self.0 {
                engine.raise_priority();
            }
        }
        let is_rollback = !matches!(operation.goal, Goal::Apply { .. });
        let act = Act::begin(name, is_rollback, &|text| tracing::warn!("{text}"))?;
        let request = OperationRequest {
            goal,
            replace,
            beside: operation.beside,
            awaits_point: operation.awaits_point,
        };
        let targets = Targets::Chosen(Selection { pids: operation.pids.to_vec(), ..Selection::default() });
        // A new process has few threads. Stopping them all is faster than finding out which are blocked.
        let stop = StopOptions { deadline: operation.timeout, stop_all: are_young };
        let done = authorize().and_then(|patch| {
            let names = match patch {
                Authorized::Patch(patch) => {
                    act.on(entries::subject(&patch));
                    vec![PatchName::File(patch)]
                }
                Authorized::Ids(ids) => ids.into_iter().rev().map(PatchName::Id).collect(),
            };
            let rows = names.iter().map(|name| Ok(operate::run(request, name, &targets, stop, &act)?.rows));
            Ok(rows.collect::<Result<Vec<_>, Failure>>()?.concat())
        });
        // The operation has taken effect anyway. The next one adds its entry to the log.
        act.end(&done.as_deref().map_or_else(Failure::outcome, logged))
            .unwrap_or_else(|failure| tracing::error!("{failure}"));
        Ok(done?.iter().map(outcome).collect())
    }

    /// Tells the payloads with these ids in a process about their point of activation.
    pub fn tell(&self, pid: i32, ids: &[String], told: Told) -> Result<Heeded, Refusal> {
        let target = target(pid)?;
        let heeded = target.views.iter().find_map(|view| view.tell(ids, told));
        heeded.unwrap_or(Ok(Heeded { is_on: false, passed: 0 })).map_err(|why| refusal(&why))
    }

    /// Compares the code of processes with their builds. `bundles` are the files of the patches that they
    /// may have, and `withdrawn` those of patches that they may have had. The result has no id.
    pub fn audit(&self, bundles: &[PathBuf], withdrawn: &[PathBuf], pids: &[i32]) -> MemoryAudit {
        audit::audit(self.0, bundles, withdrawn, pids)
    }

    /// Looks for the fixes of `bundles` in builds of a process that they don't name. Unless it `is_thorough`,
    /// only files with the name of a patched build are read.
    pub fn search(
        &self,
        pid: i32,
        bundles: &[Patch],
        is_thorough: bool,
    ) -> Result<(Examined, Vec<OtherBuild>), Refusal> {
        let target = target(pid)?;
        let others = target.views.iter().flat_map(|view| view.other_builds(bundles, is_thorough));
        Ok((examined(&target)?, others.collect()))
    }
}

fn examined(target: &Process) -> Result<Examined, Refusal> {
    let state = |patch: &applied::Applied| match patch.state {
        _ if !patch.is_complete() => PatchState::Partly,
        applied::PatchState::On => PatchState::On,
        applied::PatchState::Off | applied::PatchState::Dark => PatchState::Off,
        applied::PatchState::Partly => PatchState::Partly,
    };
    let mut applied = Vec::new();
    for view in &target.views {
        applied.extend(view.patches().map_err(|why| refusal(&why))?);
    }
    Ok(Examined {
        pid: target.pid,
        modules: target.modules().collect(),
        patches: applied.iter().map(|patch| (patch.id.clone(), state(patch))).collect(),
        old_code: applied.iter().filter_map(|patch| Some((patch.id.clone(), patch.obstacle()?))).collect(),
    })
}

fn target(pid: i32) -> Result<Process, Refusal> {
    Process::examine(pid).map_err(|why| refusal(&why))
}

fn refusal(why: &LiveRefusal) -> Refusal {
    Refusal { code: why.code.to_owned(), why: why.reason.clone(), help: None }
}

/// The worst end of all processes.
fn logged(rows: &[Row]) -> Logged {
    if rows.iter().any(|row| matches!(row.outcome.end, End::Failed(_))) {
        Logged::failed("unexpected")
    } else if rows.iter().any(|row| matches!(row.outcome.end, End::Refused(_))) {
        Logged::refused("target")
    } else {
        Logged::done()
    }
}

fn outcome(row: &Row) -> Outcome {
    let refusal = match &row.outcome.end {
        End::Done | End::Already => None,
        End::Failed(why) => Some(Refusal { code: "unexpected".to_owned(), why: why.clone(), help: None }),
        End::Refused(why) => Some(Refusal { help: Some(why.help.clone()), ..refusal(why) }),
    };
    let pause_us = row.outcome.pause_us + 1000 * u64::from(row.outcome.hooks_ms.unwrap_or(0));
    Outcome { pid: row.pid, refusal, pause_us }
}
