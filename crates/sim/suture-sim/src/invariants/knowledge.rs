//! What the server could know: the truth behind the newest report of each node that has reached it.

use suture_rollout::Generation;

use crate::host::Code;
use crate::scenario::{Build, Millis, Scenario};

/// What was so when a report was made.
#[derive(Debug, Clone)]
pub(crate) struct Evidence {
    pub(crate) sequence: u64,
    pub(crate) finished: Generation,
    pub(crate) code: Code,
    pub(crate) has_process: bool,
    pub(crate) build: Build,
    pub(crate) has_way_back: bool,
    /// The position that the report names, and the point that it says it is armed for.
    pub(crate) standing: Option<(u64, Option<u64>)>,
    pub(crate) group_views: Vec<GroupView>,
}

/// What a report says about one group. It is the truth, unless the node lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupView {
    pub(crate) group: usize,
    /// `None` if the member couldn't be asked.
    pub(crate) is_with_group: Option<bool>,
    pub(crate) leads: bool,
    /// One bit for each member that is up, if the member can tell.
    pub(crate) up: Option<u16>,
}

impl Evidence {
    pub(super) fn is_fixed(&self) -> bool {
        self.has_process && self.build == Build::Fixed
    }

    fn is_exposed(&self) -> bool {
        self.has_process && self.code != Code::On && !self.is_fixed()
    }

    pub(super) fn group_view(&self, group: usize) -> Option<&GroupView> {
        self.group_views.iter().find(|group_view| group_view.group == group)
    }
}

pub(crate) struct Knowledge {
    /// Each with its time of arrival, unless the clock has jumped since.
    reports: Vec<Option<(Option<Millis>, Evidence)>>,
    /// When the last verdict arrived, and whether it was a pass.
    pub(crate) verdict: Option<(Millis, bool)>,
    /// Since when the reports of each node have shown, without a gap, the same process with the hole.
    exposed_since: Vec<Option<Millis>>,
    fresh_for: Millis,
    /// By how much small jumps of the clock may have falsified a duration.
    pub(crate) skew: Millis,
}

impl Knowledge {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let fresh_for = scenario.plan.fresh_for.as_millis() as Millis;
        Self {
            reports: vec![None; scenario.nodes()],
            exposed_since: vec![None; scenario.nodes()],
            verdict: None,
            fresh_for,
            skew: 0,
        }
    }

    /// Returns whether the report is the newest.
    pub(crate) fn hear(&mut self, node: usize, evidence: Evidence, now: Millis) -> bool {
        let is_newest = self.last(node).is_none_or(|last| last.sequence < evidence.sequence);
        if is_newest {
            let goes_on = self.surely_fresh(node, now).is_some_and(|last| last.build == evidence.build);
            let since = self.exposed_since[node].filter(|_| goes_on).unwrap_or(now);
            self.exposed_since[node] = evidence.is_exposed().then_some(since);
            self.reports[node] = Some((Some(now), evidence));
        }
        is_newest
    }

    /// The time counts only while the node is meant to have the patch.
    pub(super) fn exposed_since(&mut self, node: usize, is_meant: bool) -> Option<Millis> {
        self.exposed_since[node].take_if(|_| !is_meant);
        self.exposed_since[node]
    }

    pub(super) fn forget(&mut self, node: usize) {
        self.reports[node] = None;
    }

    pub(crate) fn restart(&mut self) {
        self.reports.fill(None);
        self.verdict = None;
    }

    /// After a large jump of the clock, the age of each report is unknown.
    pub(crate) fn lose_time(&mut self) {
        self.reports.iter_mut().flatten().for_each(|(arrived, _)| *arrived = None);
        self.verdict = None;
    }

    pub(crate) fn last(&self, node: usize) -> Option<&Evidence> {
        self.reports[node].as_ref().map(|(_, evidence)| evidence)
    }

    fn younger(&self, node: usize, now: Millis, limit: Millis) -> Option<&Evidence> {
        let (arrived, evidence) = self.reports[node].as_ref()?;
        (now - (*arrived)? < limit).then_some(evidence)
    }

    /// The report, if the server may take it for fresh.
    pub(super) fn perhaps_fresh(&self, node: usize, now: Millis) -> Option<&Evidence> {
        self.younger(node, now, self.fresh_for + self.skew + 1)
    }

    /// The report, if the server must take it for fresh.
    pub(super) fn surely_fresh(&self, node: usize, now: Millis) -> Option<&Evidence> {
        self.younger(node, now, (self.fresh_for + 1).saturating_sub(self.skew))
    }

    pub(super) fn has_pass(&self, now: Millis) -> bool {
        self.verdict.is_some_and(|(arrived, is_pass)| is_pass && now - arrived <= self.fresh_for + self.skew)
    }
}
