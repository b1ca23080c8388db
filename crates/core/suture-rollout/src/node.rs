//! A machine of the fleet, the orders that it gets, and what it reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::activation::Standing;
use crate::generation::Generation;
use crate::group::Membership;

/// Names with values, such as `service = "redis"`.
pub type Labels = BTreeMap<String, String>;

/// A machine of the fleet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// Its unique name.
    pub name: String,
    /// Decides which change windows apply.
    #[serde(default)]
    pub region: String,
    /// Plans and stages choose nodes by these.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The groups of which it carries a member.
    #[serde(default)]
    pub groups: BTreeSet<String>,
}

impl Node {
    /// Whether it has all of these labels.
    pub fn has(&self, labels: &Labels) -> bool {
        labels.iter().all(|(name, value)| self.labels.get(name) == Some(value))
    }
}

/// The state that a node's patch is to have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Desired {
    /// The new code runs.
    On,
    /// The patch is in memory and switched off.
    Dark,
    /// The old code runs. A node without the patch doesn't apply it for this.
    Off,
    /// The patch is not there.
    #[default]
    Removed,
}

/// What a node is to do. It may be sent any number of times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Order {
    /// Its number.
    pub generation: Generation,
    /// The state to reach.
    pub desired: Desired,
}

impl Desired {
    /// Whether a node that reports `observed` has reached it for good.
    pub(crate) fn is_met_by(self, observed: Observed) -> bool {
        matches!(
            (self, observed),
            (Self::On, Observed::On) | (Self::Dark, Observed::Dark) | (Self::Removed, Observed::Removed)
        )
    }
}

/// The state that a node found by looking at its processes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Observed {
    /// All run the new code.
    On,
    /// All have the patch, and run the old code. Only a node whose order is `dark` says so.
    Dark,
    /// All run the old code, and some have the patch.
    Off,
    /// None has the patch.
    #[default]
    Removed,
    /// Some run the new code and some the old.
    Partial,
}

/// The whole state of a node. Each report replaces the earlier ones, so any of them may get lost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Report {
    /// Rises with each report of the node, also over its restarts.
    pub sequence: u64,
    /// The last order that the node has finished working on, with or without success.
    pub generation: Generation,
    /// The state of the patch.
    pub observed: Observed,
    /// Whether the node has checked that it could take the patch back.
    pub can_roll_back: bool,
    /// Why the last order failed.
    pub error: Option<String>,
    /// The last incident under this patch. Each has another text, which the node repeats in each report.
    pub harm: Option<String>,
    /// Whether a process runs that the patch is for.
    pub has_process: bool,
    /// Whether one of them lacks the patch of a standing rule, and gets it only on a new order.
    pub awaits_order: bool,
    /// Whether all such processes run a build that has the fix.
    pub is_fixed: bool,
    /// A process that runs another build of the program, which isn't known to have the fix.
    pub other_build: Option<String>,
    /// The builds whose code the node runs once the patch is on.
    pub build: Option<String>,
    /// Its members of consensus groups.
    pub groups: Arc<[Membership]>,
    /// Whether its program is known to be in no group, so that it is a group of one.
    pub is_standalone: bool,
    /// What its program says about the activation.
    pub activation: Option<Standing>,
}

impl Report {
    /// Whether the program runs on the node, in whatever build.
    pub(crate) fn serves(&self) -> bool {
        self.has_process || self.other_build.is_some()
    }

    /// Whether it is newer than `last`, and says the same.
    pub(crate) fn repeats(&self, last: &Self) -> bool {
        let Self {
            sequence,
            generation,
            observed,
            can_roll_back,
            error,
            harm,
            has_process,
            awaits_order,
            is_fixed,
            other_build,
            build,
            groups,
            is_standalone,
            activation,
        } = self;
        *sequence > last.sequence
            && (*generation, *observed, *activation) == (last.generation, last.observed, last.activation)
            && (*can_roll_back, *has_process, *awaits_order)
                == (last.can_roll_back, last.has_process, last.awaits_order)
            && (*is_fixed, *is_standalone, other_build)
                == (last.is_fixed, last.is_standalone, &last.other_build)
            && (error, harm, build, groups) == (&last.error, &last.harm, &last.build, &last.groups)
    }
}
