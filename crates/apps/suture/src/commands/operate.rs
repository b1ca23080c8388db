//! The shared part of `apply`, `toggle` and `revert`.

use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::engine::live::operate::{
    Goal, OperationRequest, StopOptions, Targets, ordered, run as operate,
};
use suture_host::engine::live::outcome::End;
use suture_host::engine::live::patch_name::PatchName;

use super::outcomes;
use crate::args::{StopArgs, TargetArgs};
use crate::console::{Console, Spinner};
use crate::exit::Exit;

/// Runs the operation on every selected process, and prints a row for each.
pub(super) fn run(
    request: impl Into<OperationRequest<'static>>,
    patch: &PatchName,
    target: &TargetArgs,
    stop: &StopArgs,
    act: &Act,
    console: &Console,
) -> Result<Exit, Failure> {
    let request = request.into();
    let targets = if target.all { Targets::All } else { Targets::Chosen(target.processes.selection()) };
    let stop = StopOptions { deadline: stop.deadline, stop_all: stop.stop_all };
    let progress = Spinner::start("waiting for a moment in which no thread is in the way");
    let operated = operate(request, patch, &targets, stop, act);
    drop(progress);
    let operated = operated?;
    let is_on = matches!(request.goal, Goal::Apply { dark: false } | Goal::Toggle { on: true });
    let exit = outcomes::answer(&operated, &ordered(patch, request.goal), is_on, console)?;
    let reverted = operated
        .rows
        .iter()
        .filter(|row| matches!(request.goal, Goal::Revert) && row.outcome.end == End::Done);
    let ids: Vec<_> = reverted.map(|row| row.patch.as_str()).collect();
    if !ids.is_empty() {
        for note in suture_workflow::leave::reapplied(&ids) {
            console.note(&note);
        }
    }
    Ok(exit)
}
