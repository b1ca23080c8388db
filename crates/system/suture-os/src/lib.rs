//! What all system crates need of the operating system.
#![forbid(unsafe_code)]

pub mod command;
pub mod files;
pub mod lock;
pub mod owners;
pub mod process;
pub mod sandbox;
pub mod sockets;
