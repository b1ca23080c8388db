//! Keys, signing and statements: transcripts of the command line, and third-party tools on the same
//! files.

mod agent;
mod files;
mod fixture;
mod interop;
mod keys;
#[path = "../cli/saved.rs"]
mod saved;
mod saved_files;
mod secrets;
mod transcripts;
