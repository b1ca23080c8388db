//! The engine for machine code. The command line also uses its parts, to show more than [`Engine`] tells.

pub mod applied;
mod config;
pub mod drift;
pub mod entries;
pub mod explanation;
mod new_processes;
pub mod operate;
pub mod patch_name;
pub mod row;

use std::any::Any;
use std::path::PathBuf;
use std::time::Duration;

use suture_audit_log::Outcome as Logged;
use suture_authorization::Patch;
use suture_fleet_api::node::MemoryAudit;
use suture_livepatch::operation::Goal as NativeGoal;
use suture_livepatch::outcome::{End, Refusal as NativeRefusal};
use suture_livepatch::switch::Direction;
use suture_patch::{Goal, Heeded, Outcome, PatchState, Refusal, Told};
use suture_process::{Readiness, TargetProcess};

use self::operate::{OperationRequest, StopOptions, Targets};
use self::patch_name::PatchName;
use self::row::Row;
use super::{Authorize, Authorized, Engine, Examined, Module, Operation, OtherBuild, jvm};
use crate::Failure;
use crate::audit::Act;
use crate::processes::Selection;

/// A process younger than this is patched at real-time priority, if possible before it gets busy.
const JUST_STARTED: Duration = Duration::from_secs(2);

pub(super) struct Native;

impl Engine for Native {
    fn examine(&self, pid: i32) -> Result<Examined, Refusal> {
        Ok(examined(&target(pid)?))
    }

    fn warm_up(&self) -> Box<dyn Any> {
        // If the kernel denies the events, the operation only takes longer.
        let readiness = Readiness::begin().ok();
        // Examining any process pages in the code that the operation will need.
        let _ = TargetProcess::examine(std::os::unix::process::parent_id().cast_signed());
        Box::new(readiness)
    }

    fn operate(&self, operation: &Operation<'_>, authorize: Authorize<'_>) -> Result<Vec<Outcome>, Failure> {
        let (name, goal, replace) = match operation.goal {
            Goal::Apply { dark, replace } => ("process.apply", NativeGoal::Apply { dark }, replace),
            Goal::Off => ("process.toggle", NativeGoal::Toggle(Direction::Off), false),
            Goal::Revert => ("process.revert", NativeGoal::Revert, false),
        };
        let is_young = |pid: &i32| suture_os::process::age(*pid).is_some_and(|age| age < JUST_STARTED);
        let are_young = operation.pids.iter().all(is_young);
        if are_young {
            suture_process::use_realtime_priority();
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

    fn tell(&self, pid: i32, ids: &[String], told: Told) -> Result<Heeded, Refusal> {
        let target = target(pid)?;
        let images = || target.applied().filter(|image| ids.contains(&image.record.id));
        let passed =
            images().try_fold(0, |passed, image| target.tell(image, told).map(|own| own.max(passed)));
        let is_on =
            images().any(|image| !image.record.points.is_empty()) && images().all(|image| image.head.switch);
        Ok(Heeded { is_on, passed: passed.map_err(|_| refusal(&NativeRefusal::Gone))? })
    }

    fn audit(&self, bundles: &[PathBuf], withdrawn: &[PathBuf], pids: &[i32]) -> MemoryAudit {
        drift::audit(bundles, withdrawn, pids)
    }

    fn search(
        &self,
        pid: i32,
        bundles: &[Patch],
        is_thorough: bool,
    ) -> Result<(Examined, Vec<OtherBuild>), Refusal> {
        let target = target(pid)?;
        let mut others = drift::other_builds(bundles, &target, is_thorough);
        others.extend(jvm::other_builds(bundles, pid));
        Ok((examined(&target), others))
    }
}

fn target(pid: i32) -> Result<TargetProcess, Refusal> {
    TargetProcess::examine(pid).map_err(|why| refusal(&why))
}

fn refusal(why: &NativeRefusal) -> Refusal {
    Refusal { code: why.code().to_owned(), why: why.to_string(), help: None }
}

fn examined(target: &TargetProcess) -> Examined {
    let modules = target.modules.iter().map(|module| Module {
        path: module.path.clone(),
        build: module.build_id.clone(),
        is_program: module.is_executable && !module.is_interpreter,
    });
    let state = |patch: &applied::Applied| match patch.state {
        _ if patch.unfinished => PatchState::Partly,
        applied::PatchState::On => PatchState::On,
        applied::PatchState::Off | applied::PatchState::Dark => PatchState::Off,
        applied::PatchState::Partly => PatchState::Partly,
    };
    let jars = if applied::is_jvm(target) { jvm::modules(target.pid) } else { Vec::new() };
    let applied = applied::applied(target);
    let patches = applied.iter().map(|patch| (patch.id.clone(), state(patch))).collect();
    let old_code: Vec<_> =
        applied.iter().flat_map(|patch| &patch.old_code).map(ToString::to_string).collect();
    let old_code = (!old_code.is_empty()).then(|| suture_text::page::listed(&old_code, 3));
    Examined { pid: target.pid, modules: modules.chain(jars).collect(), patches, old_code }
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
        End::Failed(why) => Some(Refusal { code: "unexpected".to_owned(), why: why.to_string(), help: None }),
        End::Refused(refusal) => {
            let explained = row.explained(refusal);
            Some(Refusal {
                code: refusal.code().to_owned(),
                why: explained.reason,
                help: Some(explained.help),
            })
        }
    };
    let pause_us = row.outcome.pause_us + 1000 * u64::from(row.outcome.hooks_ms.unwrap_or(0));
    Outcome { pid: row.pid, refusal, pause_us }
}
