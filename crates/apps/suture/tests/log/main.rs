//! The audit log from the command line: transcripts, tampering, crashes, and third-party programs.

#[path = "../trust/agent.rs"]
mod agent;
mod claims;
mod foreign;
mod keys;
#[path = "../cli/little_memory.rs"]
mod little_memory;
mod scenario;
mod support;
mod tampering;
mod usage;
