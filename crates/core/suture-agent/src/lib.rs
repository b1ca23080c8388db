//! What the agent of a machine does next.
//!
//! ```text
//!  settings: which bundles, on or off ──┐
//!  catalog: bundles, and whether ───────┤
//!           the policy lets them run    ├─► Agent::step ─► effects: operate, check, look again, remember, tell
//!  processes as they are seen ──────────┤        │
//!  outcomes and health checks ──────────┘        └────► status
//! ```
//!
//! The agent is a step machine without a clock, files or processes of its own. Whoever drives it carries the effects out and
//! answers each with an input. The truth is in the processes: of what the agent knows only [`Memory`] outlives it, and without that
//! it tries again what it would have left alone.

mod catalog;
mod health;
mod machine;
mod memory;
mod messages;
mod settings;
mod status;
mod trial;

pub use catalog::{Bundle, Delta, PatchState, Process, Verdict};
pub use health::{Check, Probe};
pub use machine::Agent;
pub use memory::{Memory, MemoryError};
pub use messages::{Effect, End, Goal, Input, Order, Outcome, ProcessRefusal, Report};
pub use settings::{PatchRule, SETTINGS_BYTES_MAX, Settings, SettingsError, Source, Wanted};
pub use status::{BundleStatus, Probation, ProcessStatus, Status};
