//! The drills: builds a site of real processes, and serves the commands of `suture drill run`.
//!
//! ```text
//!  load ─► members ◄─ one suture agent each ─► suture server ◄─ suture drill run
//!             ▲                  ▲                   ▲                 │
//!             └──────────────────┴── faults, probes ─┴─── control ◄────┘
//! ```

mod bundles;
pub(crate) mod chain;
pub(crate) mod control;
pub(crate) mod daemons;
mod fleet;
mod http;
mod network;
mod scenarios;
mod writes;
