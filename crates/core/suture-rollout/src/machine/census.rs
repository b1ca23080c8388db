//! Counts over all nodes that only events change. A soak has none, so its ticks count nothing again.

use super::Rollout;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Census {
    /// The targets that the current stage may choose from.
    pub(super) candidates: usize,
    /// Those of them that have its order.
    pub(super) ordered: usize,
    /// Those that have confirmed it, and are no longer worked on.
    pub(super) settled: usize,
    /// How many nodes, in the order of their names, it takes to include all that may have the patch.
    pub(super) touched_within: usize,
    /// The nodes that fit the current stage, and need no patch or are gone.
    pub(super) excused: usize,
    /// The nodes with builds that have the fix, and the others that may be there.
    pub(super) fixed: usize,
    pub(super) unfixed: usize,
    /// Whether any node has yet to confirm an order.
    pub(super) has_in_flight: bool,
    /// Whether any node waits for its turn to lose the patch.
    pub(super) has_recalled: bool,
}

impl Rollout {
    pub(super) fn census(&self) -> &Census {
        self.census.get_or_init(|| {
            let (mut census, scope) = (Census::default(), &self.state.plan.stages[self.state.stage].scope);
            for (count, member) in (1..).zip(self.state.members.values()) {
                if !member.is_unpatched() {
                    census.touched_within = count;
                }
                census.has_in_flight |= member.in_flight;
                census.has_recalled |= member.recalled;
                if self.state.covers(member) && !member.retired && !member.gone {
                    *(if member.fixed { &mut census.fixed } else { &mut census.unfixed }) += 1;
                }
                census.excused +=
                    usize::from(member.is_planned() && !member.is_target() && scope.admits(&member.node));
                if member.is_target() && scope.admits(&member.node) {
                    census.candidates += 1;
                    census.ordered += usize::from(self.state.has_order(member));
                    census.settled += usize::from(self.state.is_canary(member) && !self.is_at_work(member));
                }
            }
            census
        })
    }
}
