//! The immutable description of a rollout: which nodes, in which stages, under which limits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use thiserror::Error;

use crate::node::{Labels, Node};
use crate::window::Window;

/// How one bundle goes out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The digest of the bundle.
    pub bundle: String,
    /// The [digest](Self::digest) of the plan that this one replaces.
    pub parent: Option<String>,
    /// The plan is for the nodes with all of these labels.
    pub labels: Labels,
    /// The first is the canary, and the last has all nodes.
    pub stages: Vec<Stage>,
    /// The gates, by name.
    pub gates: BTreeMap<String, Gate>,
    /// A region without a window is always open.
    pub windows: Vec<Window>,
    /// In an emergency, no soak is longer than this.
    pub emergency_soak: Option<Duration>,
    /// When the rollout must be complete, and what happens if it isn't.
    pub deadline: Option<(Timestamp, Action)>,
    /// How many nodes may be worked on or silent at once.
    pub max_unavailable: usize,
    /// The same for each group. It is 1 for a group that isn't listed.
    pub group_limits: BTreeMap<String, usize>,
    /// How often a node is tried.
    pub attempts: u32,
    /// How long one attempt may take.
    pub attempt_timeout: Duration,
    /// How long a report or a verdict counts.
    pub fresh_for: Duration,
    /// How long data about patched nodes may be missing, and what happens then. Missing data always
    /// makes the rollout wait.
    pub missing_data: (Duration, Action),
}

/// One step of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage {
    /// The nodes that have the patch at its end.
    pub scope: Scope,
    /// How long they are watched before the next stage.
    pub soak: Duration,
    /// Whether only an operator can end it.
    pub needs_approval: bool,
}

/// The nodes of a stage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scope {
    /// This many, those of earlier stages included.
    Count(usize),
    /// This share, rounded up, those of earlier stages included.
    Percent(u8),
    /// All with these labels.
    Labels(Labels),
    /// All with these names.
    Cohort(BTreeSet<String>),
}

impl Scope {
    pub(crate) fn admits(&self, node: &Node) -> bool {
        match self {
            Self::Count(_) | Self::Percent(_) => true,
            Self::Labels(labels) => node.has(labels),
            Self::Cohort(names) => names.contains(&node.name),
        }
    }

    /// How many of the `admitted` nodes need the patch.
    pub(crate) fn size(&self, admitted: usize) -> usize {
        match self {
            Self::Count(count) => admitted.min(*count),
            Self::Percent(percent) => (admitted * usize::from(*percent)).div_ceil(100),
            Self::Labels(_) | Self::Cohort(_) => admitted,
        }
    }
}

/// What the verdicts of a gate mean for the rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gate {
    /// What a failure does.
    pub action: Action,
    /// Whether it compares with unpatched nodes. Once none is left, the rollout doesn't wait for it.
    pub needs_control: bool,
}

/// The response to an alarm, from mild to strict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Only record it.
    Tell,
    /// Patch no more nodes until an operator resumes.
    Hold,
    /// Take the patch back everywhere.
    RollBack,
}

/// A mistake in a plan.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{place}: {what}")]
pub struct PlanError {
    /// The part of the plan.
    pub place: String,
    /// What it must be.
    pub what: &'static str,
}

fn require(holds: bool, place: &str, what: &'static str) -> Result<(), PlanError> {
    if holds { Ok(()) } else { Err(PlanError { place: place.to_owned(), what }) }
}

impl Plan {
    /// The SHA-256 that names this plan.
    #[expect(clippy::missing_panics_doc, reason = "every plan can be written as JSON")]
    pub fn digest(&self) -> String {
        hex::encode(Sha256::digest(serde_json::to_vec(self).expect("all keys are strings")))
    }

    /// The soak of a stage, shortened in an emergency.
    pub fn soak(&self, stage: usize) -> Duration {
        self.stages[stage].soak.min(self.emergency_soak.unwrap_or(Duration::MAX))
    }

    pub(crate) fn group_limit(&self, group: &str) -> usize {
        self.group_limits.get(group).copied().unwrap_or(1)
    }

    /// Finds the first mistake, apart from those in windows.
    pub fn check(&self) -> Result<(), PlanError> {
        const POSITIVE: &str = "give a value above zero";
        require(self.stages.len() >= 2, "stages", "give a canary stage and at least one more")?;
        for (stage, number) in self.stages.iter().zip(1..) {
            let place = format!("stage {number}");
            match &stage.scope {
                Scope::Count(count) => require(*count > 0, &place, "give a count above zero"),
                Scope::Percent(percent) => {
                    require((1..=100).contains(percent), &place, "give 1 to 100 percent")
                }
                Scope::Labels(labels) => require(!labels.is_empty(), &place, "give at least one label"),
                Scope::Cohort(names) => require(!names.is_empty(), &place, "name at least one node"),
            }?;
            let (has_all, is_last) = (stage.scope == Scope::Percent(100), number == self.stages.len());
            require(has_all == is_last, &place, "give 100 percent to the last stage, and to no other")?;
        }
        require(!self.soak(0).is_zero(), "stage 1", "give the canary a soak, in an emergency too")?;
        require(self.max_unavailable > 0, "max_unavailable", POSITIVE)?;
        require(self.attempts > 0, "attempts", POSITIVE)?;
        require(!self.attempt_timeout.is_zero(), "attempt_timeout", POSITIVE)?;
        require(!self.fresh_for.is_zero(), "fresh_for", POSITIVE)?;
        // After a restart of the server, all data is missing until each node has reported.
        require(self.missing_data.0 >= self.fresh_for, "missing_data", "wait at least as long as fresh_for")?;
        self.group_limits
            .iter()
            .try_for_each(|(group, limit)| require(*limit > 0, &format!("group {group}"), POSITIVE))
    }

    pub(crate) fn check_windows(&self, zones: &TimeZoneDatabase) -> Result<(), PlanError> {
        for (window, number) in self.windows.iter().zip(1..) {
            let place = format!("window {number}");
            require(
                zones.get(&window.zone).is_ok(),
                &place,
                "give a known time zone, such as Europe/Berlin",
            )?;
            let has_days = !window.days.is_empty() && window.days.iter().all(|day| (1..=7).contains(day));
            require(has_days, &place, "give days from 1 for Monday to 7 for Sunday")?;
        }
        Ok(())
    }

    /// Checks that this plan can replace `parent` after `passed` stages.
    pub(crate) fn check_child_of(&self, parent: &Self, passed: usize) -> Result<(), PlanError> {
        const SAME: &str = "keep it as it is, or start another rollout";
        self.check()?;
        require(self.parent == Some(parent.digest()), "parent", "name the digest of the current plan")?;
        require(self.bundle == parent.bundle, "bundle", SAME)?;
        require(self.labels == parent.labels, "labels", SAME)?;
        require(self.stages.starts_with(&parent.stages[..passed]), "stages", "keep those that have passed")
    }
}
