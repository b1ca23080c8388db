//! The agent's decision logic: which bundles to apply, switch off or revert next.
//!
//! ```text
//!  settings: which bundles, on or off ──┐
//!  catalog: bundles, and whether ───────┤
//!           the policy lets them run    ├─► Agent::step ─► effects: operate, check, look again, remember, tell
//!  processes as they are seen ──────────┤        │
//!  outcomes and health checks ──────────┘        └────► status
//! ```
//!
//! The agent is a step machine without access to a clock, files or processes. The caller executes
//! its effects and feeds the results back as inputs. The target processes are the source of truth.
//! Only [`Memory`] survives a restart. Without it, the agent retries bundles that have failed.

mod catalog;
mod health;
mod machine;
mod messages;
mod probation;
mod saved_state;
mod settings;
mod signals;
mod status;

pub use catalog::{Bundle, Delta, PatchState, Process, Verdict};
pub use health::{Check, Probe};
pub use machine::Agent;
pub use messages::{Effect, End, Goal, Input, Order, Outcome, ProcessRefusal, Report};
pub use saved_state::{Memory, MemoryError};
pub use settings::{PatchRule, SETTINGS_BYTES_MAX, Settings, SettingsError, Source, Wanted};
pub use signals::{Metric, SignalSettings, SignalSource};
pub use status::{BundleStatus, Probation, ProcessStatus, Status};
