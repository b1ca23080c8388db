//! Runs the Malachite consensus engine for an [`Application`] that has only plain functions.
//!
//! ```text
//! peers ◄─► Malachite (libp2p, WAL, value sync) ◄─► driver ─► Application
//!                └─► watcher (connections, votes) ───────────────┘
//! ```
//!
//! All async and generic code is in this crate. So a patch of the application changes only functions
//! that return soon, and its build doesn't compile the engine again. A block is a string of bytes here.

mod application;
mod codec;
mod driver;
mod signing;
mod start;
mod types;
mod wal;
mod watcher;

pub use application::{Application, Decided, Member, Observation, Pace, Settings, Verdict};
pub use start::run;
pub use types::proposer;
pub use wal::signed_height;
