//! Applies, toggles or reverts a patch in all chosen processes in parallel.

use std::time::Duration;

use super::entries::{concerned, entries};
use super::new_processes;
use super::outcome::End;
use super::patch_name::{Part, PatchName};
use super::process::Process;
use super::row::{Row, Unexamined};
use crate::Failure;
use crate::audit::Act;
use crate::engine::engine;
use crate::processes::{self, Selection};

/// The state that an operation is to reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The patch is in the process.
    Apply {
        /// Whether the old code keeps running.
        dark: bool,
    },
    /// An applied patch is switched.
    Toggle {
        /// Whether the new code is to run.
        on: bool,
    },
    /// The patch is no longer part of the process.
    Revert,
}

/// The requested operation.
#[derive(Debug, Clone, Copy)]
pub struct OperationRequest<'a> {
    /// The state to reach.
    pub goal: Goal,
    /// Whether this patch replaces the other patches of the build.
    pub replace: bool,
    /// The ids of patches that are independent of this one, and stay.
    pub beside: &'a [String],
    /// Whether an agent tells the patch its point of activation. Otherwise a new rule holds at once.
    pub awaits_point: bool,
}

impl From<Goal> for OperationRequest<'_> {
    fn from(goal: Goal) -> Self {
        Self { goal, replace: false, beside: &[], awaits_point: false }
    }
}

/// The target processes.
#[derive(Debug, Clone)]
pub enum Targets {
    /// All processes that the patch concerns and that can be examined.
    All,
    /// An explicit selection.
    Chosen(Selection),
}

/// The timeout and the stop mode of an operation.
#[derive(Debug, Clone, Copy)]
pub struct StopOptions {
    /// How long to retry while a thread is busy.
    pub deadline: Duration,
    /// Whether every thread is stopped, even where blocked ones could be left alone.
    pub stop_all: bool,
}

/// The results for all processes.
#[derive(Debug, Clone, Default)]
pub struct Operated {
    /// One for each patch in each process.
    pub rows: Vec<Row>,
    /// Possible targets that couldn't be examined.
    pub unexamined: Unexamined,
}

/// Carries out `request` on every chosen process in parallel, and records each in `act`.
pub fn run(
    request: OperationRequest<'_>,
    patch: &PatchName,
    targets: &Targets,
    stop: StopOptions,
    act: &Act,
) -> Result<Operated, Failure> {
    let goal = request.goal;
    let parts = ordered(patch, goal);
    let (pids, mut unexamined) = choose(targets, &[], &|target| target.is_concerned(&parts))?;
    act.on_each(concerned(&parts, &pids));
    act.on_first_interruption(|| engine().0.iter().for_each(|engine| engine.interrupt()))?;
    let mut rows = operate_on_all(request, &parts, &pids, stop);
    // An engine skips the deltas of other builds, as a bundle has them. By itself, such a delta gets its refusal.
    for part in
        parts.iter().filter(|_| matches!((patch, targets), (PatchName::Deltas(_), Targets::Chosen(_))))
    {
        let is_settled =
            |row: &Row| Some(&*row.patch) == part.id() || matches!(row.outcome.end, End::Refused(_));
        let skipped = pids.iter().filter(|pid| !rows.iter().any(|row| row.pid == **pid && is_settled(row)));
        let skipped: Vec<_> = skipped.copied().collect();
        rows.extend(operate_on_all(request, &[*part], &skipped, stop));
    }
    if matches!(targets, Targets::All) && !rows.is_empty() {
        let again = |pids: &[i32]| {
            act.on_each(concerned(&parts, pids));
            operate_on_all(request, &parts, pids, stop)
        };
        let choose = |known: &[Row], wanted: &dyn Fn(&Process) -> bool| choose(targets, known, wanted);
        unexamined = new_processes::catch_up((goal, &parts), &mut rows, &choose, &again);
    }
    act.set_entries(entries(goal, patch, &rows));
    Ok(Operated { rows, unexamined })
}

/// The parts of a patch in the order in which they are applied or reverted.
pub fn ordered(patch: &PatchName, goal: Goal) -> Vec<Part<'_>> {
    let mut parts = patch.parts();
    if goal == Goal::Revert {
        parts.reverse();
    }
    parts
}

fn operate_on_all(
    request: OperationRequest<'_>,
    parts: &[Part<'_>],
    pids: &[i32],
    stop: StopOptions,
) -> Vec<Row> {
    std::thread::scope(|scope| {
        let one = |pid| scope.spawn(move || operate(request, parts, pid, stop));
        let running: Vec<_> = pids.iter().copied().map(one).collect();
        running
            .into_iter()
            .flat_map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

/// The native engine is asked last, because it takes whatever is left, and explains a refusal.
fn operate(request: OperationRequest<'_>, parts: &[Part<'_>], pid: i32, stop: StopOptions) -> Vec<Row> {
    engine().0.iter().rev().find_map(|engine| engine.operate(request, parts, pid, stop)).unwrap_or_default()
}

/// The processes that are named, or, if all are asked for, those that are `wanted`; `known` are
/// processes that were operated on.
fn choose(
    targets: &Targets,
    known: &[Row],
    wanted: &dyn Fn(&Process) -> bool,
) -> Result<(Vec<i32>, Unexamined), Failure> {
    let mut unexamined = Unexamined::default();
    if let Targets::Chosen(selection) = targets {
        return Ok((processes::chosen(selection)?, unexamined));
    }
    let mut pids = Vec::new();
    for pid in processes::all()? {
        match Process::examine(pid) {
            Ok(target) if wanted(&target) => pids.push(pid),
            Ok(_) if known.iter().any(|row| row.pid == pid) => {}
            // What can't be read might be this patch.
            Ok(target) => unexamined.extend(target.unreadable()),
            Err(why) => unexamined.extend(suture_os::process::runs_a_program(pid).then_some(why)),
        }
    }
    Ok((pids, unexamined))
}
