//! `--all` while processes come and go: servers fork workers and restart them.
//!
//! A process created during the operation may have the old code, so the scan repeats until nothing
//! is left to do. A forked child inherits the patch state of its parent.

use super::operate::Goal;
use super::outcome::End;
use super::patch_name::Part;
use super::process::Process;
use super::row::{Row, Unexamined};
use crate::Failure;

/// Most rescans. The limit is reached only if unpatched processes keep starting.
const PASSES_MAX: usize = 20;

/// Selects the processes that match a predicate, given the rows of earlier passes.
type Choose<'c> = dyn Fn(&[Row], &dyn Fn(&Process) -> bool) -> Result<(Vec<i32>, Unexamined), Failure> + 'c;

/// Operates on the processes that `choose` finds until there are no more, and adds them to `rows`.
pub(super) fn catch_up(
    (goal, parts): (Goal, &[Part<'_>]),
    rows: &mut Vec<Row>,
    choose: &Choose<'_>,
    operate: &dyn Fn(&[i32]) -> Vec<Row>,
) -> Unexamined {
    for _ in 0..PASSES_MAX {
        drop_ended(rows);
        let known = rows.as_slice();
        let chosen = choose(known, &|target| needs(goal, parts, known, target));
        let Ok((pids, unexamined)) = chosen else { continue };
        if pids.is_empty() {
            return unexamined;
        }
        let new = operate(&pids);
        let is_over = new.iter().all(|row| row.outcome.end == End::Already);
        rows.retain(|row| !pids.contains(&row.pid));
        rows.extend(new);
        if is_over {
            return unexamined;
        }
    }
    drop_ended(rows);
    Unexamined::growing()
}

/// A process that has ended needs nothing.
fn drop_ended(rows: &mut Vec<Row>) {
    rows.retain(|row| !matches!(&row.outcome.end, End::Refused(why) if why.is_gone()));
}

/// Whether a process needs this pass: it is new, or has since run another program or loaded a
/// library.
fn needs(goal: Goal, parts: &[Part<'_>], rows: &[Row], target: &Process) -> bool {
    let mut known = rows.iter().filter(|row| row.pid == target.pid).peekable();
    if known.peek().is_none() {
        return target.is_concerned(parts);
    }
    let has_left = |part| target.views.iter().any(|view| view.has_left(goal, part));
    known.all(|row| row.outcome.is_success()) && parts.iter().any(has_left)
}
