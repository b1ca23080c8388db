//! Signals of real processes, files and servers.

mod endpoints;
mod local;
mod rig;
mod servers;
