//! Decides which operations pass a changed value on.

use iced_x86::Mnemonic;
use suture_diff::formulas::has_implicit_operands;

use super::{Change, Context};
use crate::analysis::body::Body;
use crate::arch::{Action, Place};

impl Context {
    /// Scaling keeps any value. A changed number also survives with a second operand, unless it advances a position.
    pub(super) fn passes_through(&self, body: &Body<'_>, (at, place): (usize, Place)) -> bool {
        let step = &body.steps[at];
        step.reads.len() + usize::from(step.action == Action::Load) == 1
            || has_implicit_operands(&step.instruction)
            || self.is_plain && self.change == Change::Computed && !advances(body, (at, place))
    }
}

/// Whether a sum goes back to the member that its other operand comes from.
fn advances(body: &Body<'_>, (sum, place): (usize, Place)) -> bool {
    let step = &body.steps[sum];
    let offset = |at: usize, action| {
        body.steps[at].pointer.filter(|_| body.steps[at].action == action).map(|(_, offset)| offset)
    };
    let others =
        step.reads.iter().filter(|other| **other != place).flat_map(|other| body.origins(sum, *other));
    let mut members =
        others.filter_map(|(made, _)| made).chain([sum]).filter_map(|at| offset(at, Action::Load));
    matches!(step.instruction.mnemonic(), Mnemonic::Add | Mnemonic::Sub | Mnemonic::Lea)
        && members.any(|member| (0..body.steps.len()).any(|at| offset(at, Action::Store) == Some(member)))
}
