//! Applies, toggles or reverts machine code in one process.

use suture_livepatch::image::PatchImage;
use suture_livepatch::operation::Goal as NativeGoal;
use suture_livepatch::outcome::{End, Outcome, Refusal};
use suture_livepatch::switch::Direction;
use suture_patch::Told;
use suture_process::{Patch, Request, TargetProcess};

use super::{config, examine, explanation};
use crate::engine::live::View as _;
use crate::engine::live::applied::lasting_old_code;
use crate::engine::live::operate::{Goal, OperationRequest, StopOptions};
use crate::engine::live::patch_name::Part;
use crate::engine::live::row::{Replaced, Row};

/// Operates on one process with all parts that concern it, in one stop, and returns a row for each.
/// If a part is refused, nothing changes and only its row is returned. If no part concerns the
/// process, the first is tried so that its refusal explains why.
pub(super) fn operate(
    request: OperationRequest<'_>,
    parts: &[Part<'_>],
    pid: i32,
    stop: StopOptions,
) -> Vec<Row> {
    let target = if parts.len() > 1 { TargetProcess::examine(pid).ok() } else { None };
    let concerned = parts.iter().filter(|part| target.as_ref().is_some_and(|target| concerns(part, target)));
    let mut chosen: Vec<&Part<'_>> = concerned.collect();
    if chosen.is_empty() {
        chosen.extend(parts.first());
    }
    let StopOptions { deadline, stop_all } = stop;
    let OperationRequest { goal, replace, beside, awaits_point } = request;
    let name = suture_os::process::name(pid);
    let part = |patch: &str| chosen.iter().copied().find(|part| part.id() == Some(patch));
    let row = |patch: &str, outcome| {
        let outcome = explanation::outcome(pid, part(patch), outcome);
        let leaves_nothing = matches!(part(patch), Some(Part::Delta(delta, _))
            if !delta.meta.kind.is_go() && delta.meta.report.already_run.is_empty() && delta.meta.report.in_loops.is_empty());
        let may_be_on = outcome.is_success() && !matches!(goal, Goal::Revert | Goal::Toggle { on: false });
        let old_code = if may_be_on && !leaves_nothing {
            lasting_old_code(&|| examine(pid)?.patches(), patch)
        } else {
            Vec::new()
        };
        let name = name.clone();
        Row { pid, name, patch: patch.to_owned(), replaced: Vec::new(), old_code, outcome }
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
    let requests: Vec<Request<'_>> = patches
        .map(|patch| Request { goal: native_goal(goal), patch, deadline, stop_all, replace, beside })
        .collect();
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

fn native_goal(goal: Goal) -> NativeGoal {
    match goal {
        Goal::Apply { dark } => NativeGoal::Apply { dark },
        Goal::Toggle { on } => NativeGoal::Toggle(Direction::of(on)),
        Goal::Revert => NativeGoal::Revert,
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

/// Whether a process runs or may run the build that a part is for, or has the part.
pub(super) fn concerns(part: &Part<'_>, target: &TargetProcess) -> bool {
    let has_patch = |id: &str| target.applied().any(|image| image.record.id.starts_with(id));
    match part {
        Part::Every => target.applied().next().is_some(),
        Part::Delta(delta, id) => {
            target.copies(&delta.meta.old.build_id).next().is_some()
                || has_patch(id)
                || target.unidentified(delta).is_some()
        }
        Part::Id(prefix) => has_patch(prefix),
    }
}

pub(super) fn has_reached_goal(goal: Goal, part: &Part<'_>, target: &TargetProcess) -> bool {
    let id = match part {
        Part::Delta(_, id) | Part::Id(id) => id,
        Part::Every => "",
    };
    let images: Vec<&PatchImage> = target.applied().filter(|image| image.record.id.starts_with(id)).collect();
    let is_everywhere = !images.is_empty() && images.iter().all(|image| target.without(image).is_empty());
    match goal {
        Goal::Apply { dark } => is_everywhere && (dark || images.iter().all(|image| image.head.switch)),
        Goal::Toggle { on } => images.iter().all(|image| image.head.switch == on),
        Goal::Revert => images.is_empty(),
    }
}
