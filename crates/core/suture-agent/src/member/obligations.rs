//! Summarises a node's stored orders for `suture leave`: what depends on the agent staying.

use std::collections::BTreeSet;

use super::assignment::{AssignmentState, Assignments, Phase};

/// The part of a node in one rollout, as far as it matters when the agent is removed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Obligation {
    /// The name of the rollout.
    pub rollout: String,
    /// The SHA-256 of its bundle.
    pub bundle: String,
    /// The builds that lack the patch.
    pub builds: BTreeSet<String>,
    /// Whether the patch is ordered on.
    pub is_on: bool,
    /// Whether the agent has not finished the last order.
    pub is_in_progress: bool,
    /// Whether that order has begun to replace the files of a service.
    pub is_mid_update: bool,
    /// Whether the patch has changed a rule of its consensus group, or is armed to.
    pub changes_rule: bool,
    /// Whether the new code writes data differently.
    pub modifies_data: bool,
}

impl Assignments {
    /// One for each rollout that still concerns the node, the oldest first.
    pub fn obligations(&self) -> Vec<Obligation> {
        let obligation = |assigned: &AssignmentState| {
            let described = assigned.described.as_ref();
            let deltas = described.into_iter().flat_map(|bundle| &bundle.deltas);
            Obligation {
                rollout: assigned.rollout.clone(),
                bundle: assigned.files.bundle.clone(),
                builds: deltas.map(|delta| delta.part.old.clone()).collect(),
                is_on: assigned.is_ordered_on(),
                is_in_progress: !assigned.is_finished(),
                is_mid_update: !assigned.is_finished()
                    && assigned.is_update()
                    && assigned.phase != Phase::Idle,
                changes_rule: assigned.arming.may_be_active(),
                modifies_data: described.is_some_and(|bundle| bundle.data.modifies),
            }
        };
        self.list.iter().filter(|assigned| assigned.is_live()).map(obligation).collect()
    }
}
