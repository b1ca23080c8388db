//! Finds the jars and the patches of a running `HotSpot` JVM, and switches its classes.
//!
//! ```text
//!  /proc ─► process, jars, record ─► operation ─► request ─► attach ─► the agent in the JVM (agent/)
//! ```
//!
//! The JVM's owner controls all that is read here, so each file and answer has a limit.
#![forbid(unsafe_code)]

mod attach;
mod jars;
mod operation;
mod process;
mod record;
mod refusal;
mod request;

pub use jars::{LoadedJar, open as open_jar};
pub use operation::{Done, Goal, Order, Wanted};
pub use process::Jvm;
pub use record::{OldCode, Patch};
pub use refusal::Refusal;
