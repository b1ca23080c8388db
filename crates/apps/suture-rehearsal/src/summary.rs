//! The result of `suture rehearse`, as it is printed and as `suture propose` reads it.

use serde::{Deserialize, Serialize};

use crate::messages::Check;

/// The result of one rehearsal of a bundle.
#[derive(Debug, Serialize, Deserialize)]
pub struct Summary {
    /// Whether all checks have passed.
    pub passed: bool,
    /// The checks, in their order.
    pub checks: Vec<Check>,
    /// The ids of the deltas that were tried.
    pub deltas: Vec<String>,
    /// The ids of the deltas for other builds.
    pub untried: Vec<String>,
    /// The longest stop of a process.
    pub longest_pause_us: Option<u64>,
    /// How long a JVM was slower after the patch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warm_up_ms: Option<u64>,
}
