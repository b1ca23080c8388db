//! Tries a patch on copies of a service, each in a sandbox of its own.
//!
//! ```text
//!  settings ─► rehearsal ─► sandbox ─► transfer (job, files) ─► inside: service, commands, patch
//!                  └─► compare ◄────────── what the copy showed ◄──┘
//! ```
//!
//! This crate patches nothing itself. The ordinary `suture apply` runs in the sandbox, where it
//! sees no process of the host. Keys stay outside.
#![forbid(unsafe_code)]

mod compare;
mod evidence;
mod inside;
mod launch;
mod messages;
mod rehearsal;
mod sandbox;
mod settings;
mod summary;
mod transfer;
mod update;

pub use inside::{connect, serve};
pub use launch::{LAUNCH_COMMAND, launch};
pub use messages::Check;
pub use rehearsal::rehearse;
pub use sandbox::{Delta, INSIDE_COMMAND, Replaced, Setup, require_sandbox};
pub use settings::{CONNECT_COMMAND, Settings};
pub use summary::Summary;
