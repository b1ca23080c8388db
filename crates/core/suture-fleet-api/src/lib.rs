//! The messages between agents, the server and people.
//!
//! ```text
//!  operator ── act ──► server ── node::DesiredState ──► agent
//!           ◄─ view ──   │    ◄─ node::NodeReport ────
//!                        └─► record ─► audit log
//! ```
//!
//! Readers ignore unknown keys, and a new key needs a default. So neighbouring versions work together.
#![forbid(unsafe_code)]

pub mod act;
pub mod amendment;
pub mod classes;
pub mod drill;
mod error;
pub mod exposure;
pub mod instance;
pub mod listing;
pub mod node;
pub mod profile;
pub mod proposal;
pub mod record;
pub mod recovery;
pub mod rule;
pub mod scan;
pub mod signal;
pub mod software;
pub mod view;

pub use error::{ApiError, ErrorKind};
