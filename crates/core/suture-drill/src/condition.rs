//! The states of a rollout that a step can wait for.

use serde::Deserialize;
use suture_fleet_api::view::{MemberView, RolloutState, RolloutView};
use suture_rollout::{Blocker, Progress};

/// All that is given must hold at once.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Condition {
    state: Option<RolloutState>,
    stage: Option<usize>,
    patched: Option<Count>,
    dark: Option<Count>,
    ready_for: Option<Decision>,
    activation: Option<Progress>,
    approved: Option<bool>,
    away: Option<bool>,
    blocker: Option<String>,
    problem: Option<String>,
    warning: Option<String>,
    /// It stands alone, because no view comes with it.
    pub(crate) server_lost: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(untagged, expecting = "give a number of nodes, or \"all\"")]
enum Count {
    AtLeast(usize),
    All(All),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum All {
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Decision {
    Promote,
    Arm,
    Activate,
}

impl Count {
    fn is_reached(self, count: usize, view: &RolloutView) -> bool {
        match self {
            Self::AtLeast(wanted) => count >= wanted,
            Self::All(_) => count > 0 && count >= view.summary.targets,
        }
    }
}

impl Decision {
    /// Whether the rollout waits for this, and for nothing that would have it refused.
    fn is_awaited(self, view: &RolloutView) -> bool {
        let is_only = |blocker: Blocker| view.blockers == [blocker.to_string()];
        match self {
            Self::Promote => is_only(Blocker::Approval),
            Self::Arm => view.blockers.contains(&Blocker::NoPoint.to_string()),
            Self::Activate => view.activation.as_ref().is_some_and(|own| {
                own.at.is_some_and(|at| is_only(Blocker::Activation(own.activation.unit.describe(at))))
            }),
        }
    }
}

impl Condition {
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let is_about_rollout = Self { server_lost: None, ..self.clone() } != Self::default();
        match (self.server_lost, is_about_rollout) {
            (None, false) => Err("`wait` names no state; write for example { state = \"completed\" }"),
            (Some(_), true) => Err("`server_lost` can't be combined; give it a step of its own"),
            _ => Ok(()),
        }
    }

    pub(crate) fn holds(&self, view: &RolloutView) -> bool {
        let summary = &view.summary;
        let progress = view.activation.as_ref().and_then(|activation| activation.progress);
        let is_away = view.nodes.iter().any(|node| node.observed.is_none() && !node.skipped)
            || view.groups.iter().any(|group| group.away > 0);
        let mut problems = view.nodes.iter().filter_map(|node| node.problem.as_ref());
        self.state.is_none_or(|state| state == summary.state)
            && self.stage.is_none_or(|stage| summary.stage >= stage)
            && self.patched.is_none_or(|count| count.is_reached(summary.patched, view))
            && self.dark.is_none_or(|count| count.is_reached(summary.dark, view))
            && self.ready_for.is_none_or(|decision| decision.is_awaited(view))
            && self.activation.is_none_or(|wanted| progress == Some(wanted))
            && self.approved.is_none_or(|wanted| view.approvals.missing.is_empty() == wanted)
            && self.away.is_none_or(|wanted| is_away == wanted)
            && self.blocker.as_ref().is_none_or(|text| view.blockers.iter().any(|own| own.contains(text)))
            && self.warning.as_ref().is_none_or(|text| view.warnings.iter().any(|own| own.contains(text)))
            && self.problem.as_ref().is_none_or(|text| problems.any(|own| own.contains(text)))
    }

    /// Whether the rollout has ended in a way that no waiting changes.
    pub(crate) fn is_hopeless(&self, view: &RolloutView) -> bool {
        match view.summary.state {
            RolloutState::RolledBack | RolloutState::Aborted => true,
            RolloutState::Completed => {
                self.ready_for.is_some() || self.state.is_some_and(|state| state != RolloutState::Completed)
            }
            _ => false,
        }
    }
}

/// Where a rollout stands, and why.
pub(crate) fn describe(view: &RolloutView) -> String {
    let summary = &view.summary;
    let state = summary.state.words();
    let problem = |node: &MemberView| Some(format!("{}: {}", node.name, node.problem.as_ref()?));
    let why = view.alarms.first().cloned().or_else(|| view.nodes.iter().find_map(problem));
    let why = why
        .or_else(|| view.blockers.first().or(view.warnings.first()).cloned())
        .map(|why| format!(": {why}"));
    format!("{state}, {} of {} patched{}", summary.patched, summary.targets, why.unwrap_or_default())
}
