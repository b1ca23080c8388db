//! Compares two jars, and rewrites the changed classes so that a running JVM takes them.
//!
//! ```text
//!  jar ─► selection ─► renaming ─► shapes, fields, ───────► lower ──────► emit ─► delta
//!         the chosen   lambdas by  forwarding, resources    old shape,  └► report
//!         classes      content     what goes live, and how  companions
//! ```
//!
//! A JVM lets a loaded class get new bodies, and nothing else. So the *host* keeps its members, and what the fix adds goes
//! into a *companion* class. Only `on_load` gives a class another shape, before the JVM has loaded it.
//!
//! `state`, `removed`, `moved_steps`, `coroutines` and `linkage` find what only a process can decide, and give the delta its *conditions*.
//! `contents`, `successors` and `state::callers` fit a finished delta to one process.
//!
//! Pure: bytes and values in, values out.
#![forbid(unsafe_code)]

pub mod added;
mod caches;
mod calls;
pub mod class_path;
mod closed_jar;
mod compare;
mod contents;
pub mod copies;
mod coroutines;
mod emit;
mod enums;
mod fields;
mod findings;
mod forwarding;
pub mod graft;
mod imports;
mod initialiser;
pub mod jar;
mod linkage;
mod lower;
mod moved_steps;
mod names;
mod numbered;
mod on_load;
pub mod reach;
mod removed;
mod renaming;
mod report;
mod resources;
mod selection;
mod shapes;
pub mod siblings;
mod stacking;
mod state;
mod successors;
mod versions;

pub use calls::calls_changed_code;
pub use closed_jar::closed_jar_conditions;
pub use compare::{Input, compare};
pub use contents::Contents;
pub use linkage::link_conditions;
pub use names::{is_of_no_jar, outermost};
pub use resources::is_stamp_or_document;
pub use state::ChangedResults;
pub use successors::with_fresh_names;
