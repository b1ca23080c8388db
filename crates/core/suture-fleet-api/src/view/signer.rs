//! The patches that rest on one person.

use serde::{Deserialize, Serialize};
use suture_trust::Digest;
use utoipa::ToSchema;

/// A bundle about which the person has signed something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SignedPatch {
    /// The SHA-256 of the bundle.
    pub bundle: String,
    /// Its title.
    pub title: String,
    /// Its rollouts, but for those that are rolled back.
    pub rollouts: Vec<String>,
    /// What they have signed, but for refusals, which always count.
    pub statements: Vec<SignedStatement>,
    /// What the bundle lacks without these. If it is empty, the patch doesn't need the person.
    pub missing: Vec<String>,
}

/// A statement, or an act that names or approves a point of activation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SignedStatement {
    /// The SHA-256 by which a trust root lists it.
    #[schema(value_type = String)]
    pub digest: Digest,
    /// Such as `reviewed` or `arm`.
    pub kind: String,
    /// Whether the log had it before the time that was asked for.
    pub is_older: bool,
}
