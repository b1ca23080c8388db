//! Finds the local variables whose addresses a function passes to its callees.

use super::{Body, passing};
use crate::arch::{Action, PASSED, Place};
use crate::names;
use crate::program::Program;

/// A pointer or a slice that leads into the caller's frame.
pub(super) struct Loan {
    pub(super) call: usize,
    pub(super) argument: Place,
    /// The slots of the object that the caller itself reads or writes, and its first one.
    pub(super) slots: Vec<Place>,
}

pub(super) fn find(program: &Program<'_, '_>, body: &Body<'_>) -> Vec<Loan> {
    let mut all = Vec::new();
    for (at, step) in body.steps.iter().enumerate().filter(|(_, step)| step.action == Action::FrameAddress) {
        let Some(start) = step.address else { continue };
        for (call, argument) in step.writes.iter().flat_map(|place| body.uses(Some(at), *place)) {
            let Some(len) = len(program, body, call, argument) else { continue };
            let mut slots = vec![Place::Slot(start)];
            for place in body.steps.iter().flat_map(|step| step.reads.iter().chain(&step.writes)) {
                if matches!(place, Place::Slot(offset) if offset.wrapping_sub(start) < len)
                    && !slots.contains(place)
                {
                    slots.push(*place);
                }
            }
            all.push(Loan { call, argument, slots });
        }
    }
    all
}

/// The size of the object that an argument points to. The standard library mostly gets buffers and messages.
fn len(program: &Program<'_, '_>, body: &Body<'_>, call: usize, argument: Place) -> Option<u64> {
    let (callee, name) =
        body.targets[call].filter(|(_, name)| names::scans(name) || !names::is_standard(name))?;
    let (_, kind) =
        passing::typed(program, callee, false).into_iter().find(|(place, _)| *place == argument)?;
    if let Some(element) = kind
        .strip_prefix("[]")
        .filter(|element| names::scans(name) || !["uint8", "interface {}"].contains(element))
    {
        let length = *PASSED.iter().skip_while(|place| **place != argument).nth(1)?;
        let counts =
            body.origins(call, length).into_iter().filter_map(|(from, _)| Some(body.steps[from?].number));
        return Some(program.facts.size(element).saturating_mul(counts.max()?));
    }
    Some(program.facts.size(kind.strip_prefix('*')?))
}
