//! What differs for a full update: the way back restarts services too, and some updates have none.

use super::Rollout;
use crate::guard::{Guard, is_on};
use crate::input::Refusal;
use crate::plan::Action;
use crate::state::Member;
use crate::status::Blocker;

impl Rollout {
    /// Why the nodes that have the update must keep it.
    pub(super) fn why_one_way(&self) -> Option<&'static str> {
        self.state.plan.method.why_one_way().filter(|_| is_on(Guard::Migration))
    }

    pub(super) fn check_reversible(&self) -> Result<(), Refusal> {
        // A node whose attempt has failed is ordered off, and keeps the update all the same.
        let why = self.why_one_way().filter(|_| !self.state.members.values().all(Member::is_unpatched));
        why.map_or(Ok(()), |why| {
            Err(Refusal::Unsafe(format!(
                "{why}, so it can't be rolled back; abort the rollout, and roll out a later version"
            )))
        })
    }

    /// Turns a rollback that isn't possible into a hold.
    pub(super) fn possible(&self, action: Action, text: String) -> (Action, String) {
        match self.why_one_way() {
            Some(why) if action == Action::RollBack => {
                (Action::Hold, format!("{text}; {why}, so it is held and not rolled back"))
            }
            _ => (action, text),
        }
    }

    /// Why a node with an update may not restart yet. One whose service is down costs nothing.
    pub(super) fn before_restart(&self, member: &Member) -> Option<Blocker> {
        let plan = &self.state.plan;
        let serves = self.fresh_report(member).is_some_and(|report| report.has_process);
        if plan.method.is_live() || !serves || !is_on(Guard::RestartTurns) {
            return None;
        }
        let others = self.state.members.values().filter(|other| other.slot != member.slot);
        let away: Vec<_> = others
            .filter(|other| self.is_at_work(other) && !(other.skipped || other.retired || other.gone))
            .collect();
        if away.len() >= plan.max_unavailable {
            return Some(Blocker::FleetLimit);
        }
        let is_in = |member: &Member, group| {
            member.node.groups.iter().chain(self.state.consensus_groups(member)).any(|own| own == group)
        };
        member.node.groups.iter().chain(self.state.consensus_groups(member)).find_map(|group| {
            let holders: Vec<_> = away
                .iter()
                .filter(|other| is_in(other, group))
                .map(|other| other.node.name.clone())
                .collect();
            (holders.len() >= plan.group_limit(group)).then(|| Blocker::GroupLimit(group.clone(), holders))
        })
    }
}
