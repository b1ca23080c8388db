//! The short way: one command for a machine, and five for a team.
//!
//! ```text
//!  fix:      processes ─► scan ─► make ─► bundle ─► an agent of its own
//!  propose:  the fleet's software ─► scan ─► make ─► bundle ─► rehearse ─► sign ─► server
//!  approve:  server ─► page ─► make again ─► sign ─► rollout
//!  leave:    patches and files ─► stop the agents ─► tell the server ─► remove
//! ```
//!
//! `suture-proposal` derives the files. Builds and rehearsals run in child processes with typed
//! results: they need root and run other people's code, and the keys stay here.
#![forbid(unsafe_code)]

pub mod check;
pub mod connection;
pub mod doctor;
mod ecosystems;
pub mod fix;
pub mod leave;
mod machine;
pub mod patches;
pub mod prerequisites;
mod recipes;
pub mod scan;
mod sources;
pub mod team;
mod updates;

pub use machine::footprint;

/// Receives the steps and notes of long work.
pub trait Progress {
    /// Says what is being done now.
    fn step(&self, what: &str);
    /// Says something that the user should know.
    fn note(&self, text: &str);
    /// Says something that a short output leaves out.
    fn detail(&self, text: &str) {
        self.note(text);
    }
}
