//! Derives what the long way asks of people. Each result is a file of the long way.
//!
//! ```text
//!  processes ─► daemons ─► agent.toml          people ─► team ─► root.toml, rules, invitation
//!  services, changelogs, advisories ─► update ─► (builds) ─► bundle: dossier, plan, rehearsal ─► review
//! ```
//!
//! Pure: values in, texts and values out.
#![forbid(unsafe_code)]

pub mod advisories;
mod answers;
pub mod bundle;
pub mod consensus;
pub mod daemons;
pub mod invitation;
pub mod marks;
pub mod plan;
pub mod rehearsal;
pub mod restart;
pub mod review;
pub mod team;
pub mod update;
pub mod upstream;

pub use answers::{Authorship, is_answer};
