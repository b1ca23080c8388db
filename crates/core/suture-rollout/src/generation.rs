//! Numbers the leaders of a fleet and their orders.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The period in which one server leads. A later leader has a greater term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Term {
    /// Rises when the database fails over, after which epochs may repeat.
    pub timeline: u32,
    /// Rises with each new leader.
    pub epoch: u64,
}

/// Numbers the orders. A node ignores an order unless its generation is the highest so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Generation {
    /// The leader that gave the order.
    pub term: Term,
    /// Rises with each order.
    pub serial: u64,
}
