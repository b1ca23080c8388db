//! Applies, toggles or reverts a patch in all chosen processes in parallel.

use std::time::Duration;

use suture_livepatch::image::PatchImage;
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::{End, Outcome, Refusal};
use suture_patch::Told;
use suture_process::{Patch, Request, TargetProcess};

use super::applied::{is_jvm, lasting_old_code};
use super::entries::{concerned, entries};
use super::explanation::explain_for;
use super::patch_name::{Part, PatchName};
use super::row::{Replaced, Row, Unexamined};
use super::{config, new_processes};
use crate::Failure;
use crate::audit::Act;
use crate::engine::jvm;
use crate::processes::{self, Selection};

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
    let (pids, mut unexamined) =
        choose(targets, &[], &|target| parts.iter().any(|part| concerns(part, target)))?;
    act.on_each(concerned(&parts, &pids));
    act.on_first_interruption(suture_process::interrupt)?;
    let mut rows = operate_on_all(request, &parts, &pids, stop);
    if matches!(targets, Targets::All) && !rows.is_empty() {
        let again = |pids: &[i32]| {
            act.on_each(concerned(&parts, pids));
            operate_on_all(request, &parts, pids, stop)
        };
        let choose = |known: &[Row], wanted: &dyn Fn(&TargetProcess) -> bool| choose(targets, known, wanted);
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

/// Operates on one process with all parts that concern it, in one stop, and returns a row for each.
/// If a part is refused, nothing changes and only its row is returned. If no part concerns the
/// process, the first is tried so that its refusal explains why.
fn operate(request: OperationRequest<'_>, parts: &[Part<'_>], pid: i32, stop: StopOptions) -> Vec<Row> {
    if let Some(rows) =
        jvm::operate(request.goal, request.replace.then_some(request.beside), parts, pid, stop.deadline)
    {
        return rows;
    }
    let target = if parts.len() > 1 { TargetProcess::examine(pid).ok() } else { None };
    let concerned = parts.iter().filter(|part| target.as_ref().is_some_and(|target| concerns(part, target)));
    let mut chosen: Vec<&Part<'_>> = concerned.collect();
    if chosen.is_empty() {
        chosen.extend(parts.first());
    }
    let StopOptions { deadline, stop_all } = stop;
    let OperationRequest { goal, replace, beside, awaits_point } = request;
    let name = suture_os::process::name(pid);
    let row = |patch: &str, outcome: Outcome| {
        let part = chosen.iter().find(|part| part.id() == Some(patch));
        let explanation = match (&outcome.end, part) {
            (End::Refused(refusal), Some(part)) => Some(explain_for(pid, part, refusal)),
            _ => None,
        };
        let is_native = matches!(part, Some(Part::Delta(delta, _)) if delta.meta.go.is_none());
        let may_be_on = matches!(outcome.end, End::Done | End::Already) && goal != Goal::Revert;
        let old_code = if may_be_on && !is_native { lasting_old_code(pid, patch) } else { Vec::new() };
        let name = name.clone();
        Row { pid, name, patch: patch.to_owned(), replaced: Vec::new(), old_code, outcome, explanation }
    };
    let is_every = matches!(parts, [Part::Every]);
    // The applied patches are needed only to revert all of them or to replace some.
    let before = match if is_every || replace { applied(pid) } else { Ok(Vec::new()) } {
        Ok(before) => before,
        Err(why) => {
            return vec![row(
                "",
                Outcome { end: End::Refused(why), pause_us: 0, hooks_ms: None, attempts: 0 },
            )];
        }
    };
    let every = if is_every { &before[..] } else { &[] };
    let patches = chosen.iter().filter_map(|part| match **part {
        Part::Delta(delta, id) => Some(Patch::Delta { id, delta }),
        Part::Id(id) => Some(Patch::Id(id)),
        Part::Every => None,
    });
    let patches = patches.chain(every.iter().map(|patch| Patch::Id(&patch.id)));
    let requests: Vec<Request<'_>> =
        patches.map(|patch| Request { goal, patch, deadline, stop_all, replace, beside }).collect();
    if requests.is_empty() {
        let outcome = Outcome { end: End::Already, pause_us: 0, hooks_ms: None, attempts: 0 };
        return vec![row("", outcome)];
    }
    match suture_process::operate(&config::from_environment(), pid, &requests) {
        Ok(outcomes) => {
            let may_ask =
                |part: &&Part<'_>| !matches!(part, Part::Delta(delta, _) if delta.points().next().is_none());
            if !awaits_point && goal != Goal::Revert && chosen.iter().any(may_ask) {
                for request in &requests {
                    activate(pid, request.patch.id());
                }
            }
            let outcomes = requests.iter().zip(outcomes);
            let mut rows: Vec<Row> =
                outcomes.map(|(request, outcome)| row(request.patch.id(), outcome)).collect();
            if replace && let (Some(first), Ok(now)) = (rows.first_mut(), applied(pid)) {
                let is_gone = |patch: &Replaced| now.iter().all(|stays| stays.id != patch.id);
                let is_open = |name: &String| now.iter().all(|stays| !stays.functions.contains(name));
                first.replaced = before.into_iter().filter(is_gone).collect();
                for patch in &mut first.replaced {
                    patch.reopened = patch.functions.iter().filter(|name| is_open(name)).cloned().collect();
                }
            }
            rows
        }
        Err((which, outcome)) => vec![row(requests[which].patch.id(), outcome)],
    }
}

/// A patch that is switched on by hand has nobody to tell it a point. If the process has ended, nothing is to do.
fn activate(pid: i32, id_start: &str) {
    let Ok(target) = TargetProcess::examine(pid) else { return };
    let is_waiting = |image: &&PatchImage| image.head.switch && target.is_untold(image);
    for image in target.applied().filter(|image| image.record.id.starts_with(id_start)).filter(is_waiting) {
        let _ = target.tell(image, Told::Decided(0));
    }
}

/// The patches of a process, each before its base patches.
fn applied(pid: i32) -> Result<Vec<Replaced>, Refusal> {
    let target = TargetProcess::examine(pid)?;
    if let Some(error) = target.unreadable.first() {
        return Err(Refusal::PatchImage(error.clone()));
    }
    let mut images: Vec<_> = target.applied().map(|image| &image.record).collect();
    images.sort_by_key(|record| std::cmp::Reverse(record.on.len()));
    let mut patches: Vec<Replaced> = Vec::new();
    for record in images {
        if patches.iter().all(|patch| patch.id != record.id) {
            let functions = record.sites.iter().map(|site| site.name.clone()).collect();
            patches.push(Replaced { id: record.id.clone(), functions, reopened: Vec::new() });
        }
    }
    Ok(patches)
}

/// The processes that are named, or, if all are asked for, those that are `wanted`; `known` are
/// processes that were operated on.
fn choose(
    targets: &Targets,
    known: &[Row],
    wanted: &dyn Fn(&TargetProcess) -> bool,
) -> Result<(Vec<i32>, Unexamined), Failure> {
    let mut unexamined = Unexamined::default();
    if let Targets::Chosen(selection) = targets {
        return Ok((processes::chosen(selection)?, unexamined));
    }
    let mut pids = Vec::new();
    for pid in processes::all()? {
        match TargetProcess::examine(pid) {
            Ok(target) if wanted(&target) => pids.push(pid),
            Ok(_) if known.iter().any(|row| row.pid == pid) => {}
            // An unreadable patch image might be this patch.
            Ok(target) => {
                unexamined.extend(target.unreadable.first().map(|error| Refusal::PatchImage(error.clone())));
            }
            Err(why) => unexamined.extend(Some(why).filter(|_| suture_os::process::runs_a_program(pid))),
        }
    }
    Ok((pids, unexamined))
}

/// Whether a process runs the build that a part is for, or has the part.
pub(super) fn concerns(part: &Part<'_>, target: &TargetProcess) -> bool {
    let has_patch = |id: &str| target.applied().any(|image| image.record.id.starts_with(id));
    match part {
        _ if is_jvm(target) && jvm::concerns(part, target.pid) => true,
        Part::Every => target.applied().next().is_some(),
        Part::Delta(delta, id) => target.copies(&delta.meta.old.build_id).next().is_some() || has_patch(id),
        Part::Id(prefix) => has_patch(prefix),
    }
}
