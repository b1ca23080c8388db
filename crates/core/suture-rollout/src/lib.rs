//! Decides how a bundle goes out over a fleet, and when it is rolled back.
//!
//! ```text
//!  counts of canary and control ─► judge ─► verdicts ─┐
//!  nodes and their reports ───────────────────────────┼─► Rollout::step ─► events ─┬─► State
//!  requests of operators ─────────────────────────────┤        │                   └─► orders for nodes
//!  plan, time ────────────────────────────────────────┘        └─► status, and the planner's review
//! ```
//!
//! Only [`Event`]s change the [`State`], so replaying them restores it. Reports and verdicts are not
//! stored: after a restart they are unknown, and the rollout waits for new ones.

mod activation;
mod event;
mod generation;
mod group;
mod guard;
mod input;
pub mod judge;
mod machine;
mod node;
mod plan;
mod planner;
mod state;
mod status;
mod window;

pub use activation::{Activation, Class, Decider, Point, Progress, Readiness, Standing, Unit};
pub use event::{Alarm, Event, Lapse};
pub use generation::{Generation, Term};
pub use group::{Absence, Group, Membership, Peer, Quorum, Roster, Seat, Voter};
#[cfg(feature = "mutants")]
pub use guard::Guard;
pub use input::{Input, Refusal, Request, Signed};
pub use machine::Rollout;
pub use node::{Desired, Labels, Node, Observed, Order, Report};
pub use plan::{Action, Gate, Plan, PlanError, Scope, Stage};
pub use planner::{Band, GroupReview, Review};
pub use state::{Member, Phase, State};
pub use status::{Arming, Blocker, Status, Summary};
pub use suture_patch::Method;
pub use window::{Window, time_zone};
