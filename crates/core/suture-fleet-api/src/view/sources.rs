//! The signals and consensus groups that the agents of a fleet have in their settings.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Nodes that measure the same.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Sources {
    /// Their names.
    pub nodes: Vec<String>,
    /// Their signals, by name.
    pub signals: BTreeMap<String, SignalKind>,
    /// The consensus groups that they discover.
    pub groups: BTreeSet<String>,
    /// Whether a daemon is a member of a consensus group, where their settings say so.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub consensus: BTreeMap<String, bool>,
    /// Whether they have named all signals of their settings. Otherwise only the delivered ones are known.
    pub is_complete: bool,
}

/// What the readings of a signal are.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SignalKind {
    /// None has arrived.
    Unknown,
    /// A level, or a rate per second.
    Gauge,
    /// Requests, and those that failed.
    Counts,
    /// Requests by duration, with the upper edges of the buckets in nanoseconds.
    Histogram(Vec<u64>),
}
