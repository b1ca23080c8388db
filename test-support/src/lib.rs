//! What the tests of several crates share: compiled programs, third-party tools and transcripts.
#![forbid(unsafe_code)]
#![allow(clippy::missing_panics_doc, reason = "a panic fails the calling test")]

pub mod serving_loops;

mod foreign;
mod program;
mod transcript;

pub use foreign::{foreign, jdk_module, pipe, python};
pub use program::{Program, compile, compile_all};
pub use transcript::{empty_directory, format_transcript, suture_in};
