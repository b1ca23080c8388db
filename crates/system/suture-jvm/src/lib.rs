//! Finds the jars and the patches of a running `HotSpot` JVM, and switches its classes.
//!
//! ```text
//!  /proc ─► process, jars, record ─► operation ─► request ─► attach ─► the agent in the JVM (agent/)
//! ```
//!
//! The JVM's owner controls all that is read here, so each file and answer has a limit.
#![forbid(unsafe_code)]

mod attach;
mod class_path;
mod fit;
mod jars;
mod loaded;
mod operation;
mod process;
mod record;
mod refusal;
mod request;
mod sources;

pub use attach::AGENT;
pub use jars::{LoadedJar, Window, open as open_jar};
pub use operation::{Done, Goal, Order, Wanted};
pub use process::Jvm;
pub use record::{OldCode, Patch};
pub use refusal::Refusal;
pub use sources::{Archive, Directory, Sources};

/// Reads bytes as a file of options, as a record and as an answer of the agent, for fuzzing.
#[doc(hidden)]
pub fn read_untrusted(bytes: &[u8]) {
    let options = String::from_utf8_lossy(bytes);
    class_path::entries(&["java".into(), "@a".into()], &[], &|_| Some(options.to_string()));
    let _ = operation::micros(&attach::words(bytes));
    if let Some(record) = record::Record::parse(&String::from_utf8_lossy(bytes)) {
        record.listing.patches.iter().for_each(|patch| drop(record.old_code(patch)));
    }
}
