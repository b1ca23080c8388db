//! Compares two jars, and rewrites the changed classes so that a running JVM takes them.
//!
//! ```text
//!  jar ─► selection ─► numbered ─► shapes ─► lower ─► emit ─► delta
//!         the chosen   lambdas by   what can't  old shape,  └► report
//!         classes      content      go live     companions
//! ```
//!
//! A JVM lets a loaded class get new bodies, and nothing else. So the *host* keeps its members, and what the fix adds goes
//! into a *companion* class.
//!
//! Pure: bytes and values in, values out.
#![forbid(unsafe_code)]

mod compare;
mod emit;
mod findings;
mod initialiser;
pub mod jar;
mod lower;
mod names;
mod numbered;
mod report;
mod selection;
mod shapes;
mod versions;

pub use compare::{Input, compare};
