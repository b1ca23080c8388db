//! The reasons for which a node refuses a request.

use core::fmt;

use crate::limits::{FEATURES_MAX, OPEN_POINTS_MAX, THRESHOLD_MIN};
use crate::names::Feature;

/// Why a node refuses a request. Nothing has changed. `Display` gives one sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// The line is not a request.
    Malformed,
    /// The point is not in the future.
    Past {
        /// The point.
        at: u64,
        /// Where the node is.
        position: u64,
    },
    /// The waiting period has already begun.
    TooNear {
        /// The point.
        at: u64,
        /// Where the node is.
        position: u64,
        /// The waiting period.
        wait: u64,
    },
    /// This other feature and version is armed for the point.
    Taken(Feature, u32),
    /// The node is armed for this point with another threshold or waiting period.
    OtherTerms,
    /// This threshold is not from 67 to 100.
    Threshold(u8),
    /// The version is below this active one.
    BelowActive(u32),
    /// The version is below this floor.
    BelowFloor(u32),
    /// The running code lacks the version.
    Unsupported,
    /// The node has [`OPEN_POINTS_MAX`] points without an outcome.
    TooManyPoints,
    /// The chain has [`FEATURES_MAX`] other active features.
    TooManyFeatures,
    /// The host could not store the state.
    NotStored,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Malformed => f.write_str(
                "the line is not a request: send `status FEATURE VERSION UNIT`, \
                 or `arm`, `commit` or `call-off` with `FEATURE VERSION UNIT AT THRESHOLD WAIT`",
            ),
            Self::Past { at, position } => {
                write!(
                    f,
                    "the point {at} is in the past, because the node is at {position}: choose a later point"
                )
            }
            Self::TooNear { at, position, wait } => write!(
                f,
                "the point {at} is nearer than the waiting period of {wait}, \
                 because the node is at {position}: choose a later point"
            ),
            Self::Taken(feature, version) => {
                write!(f, "version {version} of {feature} is armed for the same point: choose another point")
            }
            Self::OtherTerms => f.write_str(
                "the node is armed for this point with another threshold or waiting period: \
                 call it off and choose a later point",
            ),
            Self::Threshold(threshold) => {
                write!(f, "a threshold of {threshold} percent is not allowed: choose {THRESHOLD_MIN} to 100")
            }
            Self::BelowActive(active) => {
                write!(f, "version {active} is active and can't be rolled back: activate a higher version")
            }
            Self::BelowFloor(floor) => {
                write!(f, "the version is below the node's floor: choose version {floor} or a higher one")
            }
            Self::Unsupported => {
                f.write_str("the running code lacks this version: switch the patch on first")
            }
            Self::TooManyPoints => write!(
                f,
                "the node has {OPEN_POINTS_MAX} points without an outcome: call one off on all members, or let it pass"
            ),
            Self::TooManyFeatures => write!(
                f,
                "the chain has {FEATURES_MAX} active features, which is the limit: use a new version of one of them"
            ),
            Self::NotStored => {
                f.write_str("the node could not store the request: check its disk and try again")
            }
        }
    }
}

impl core::error::Error for Refusal {}
