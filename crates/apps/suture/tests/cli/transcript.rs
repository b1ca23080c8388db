//! Runs the binary and records what a person at a terminal would see.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use suture_test_support::{empty_directory, format_transcript, suture_in};

/// A fresh directory for one test.
pub(crate) fn directory(name: &str) -> PathBuf {
    empty_directory(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name))
}

/// The binary, to be run in `directory`, without environment variables that affect its output.
pub(crate) fn suture(directory: &Path, arguments: &[&str]) -> Command {
    suture_in(Path::new(env!("CARGO_BIN_EXE_suture")), directory, arguments)
}

/// Runs a command line.
pub(crate) fn run(directory: &Path, arguments: &[&str]) -> Output {
    suture(directory, arguments).output().unwrap()
}

/// The command line and its output as one text.
pub(crate) fn transcript(directory: &Path, arguments: &[&str]) -> String {
    format_transcript(arguments, &run(directory, arguments))
}
