//! Follows a changed value through a program, to a place that outlives a request. The README states the model.
//!
//! ```text
//!  machine code ─ an engine's lifter ─┐
//!                                     ├─► steps ─► body ─► phases ─► search ─► keepers, paths, doubts
//!  text ──────────────────────────────┘             ▲
//!                                     library models
//! ```
#![forbid(unsafe_code)]

mod body;
mod models;
mod phases;
mod program;
mod search;
mod step;
pub mod text;

pub use body::{Body, Origin, Use};
pub use models::{Effect, Models};
pub use phases::Phases;
pub use program::{Keeper, Memo, Program, Received, Root, Runs, Shape, Site};
pub use search::{Change, Search, Start, is_filled_on_demand, roots};
pub use step::{Action, CLOSURE, Id, Operator, PASSED, Place, Step};
pub use suture_change::paths::reach;
