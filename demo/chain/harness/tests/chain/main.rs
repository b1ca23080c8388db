//! Tests with real validators and the real `suture`. `make test-chain` builds what they need.

mod activation;
mod bad_input;
mod bad_patches;
mod consensus;
mod fixes;
mod peers;
mod state_format;

use std::path::Path;
use std::process::Command;

use chain_harness::{Validator, command};

/// `PROGRAM snapshot VERB` for a validator.
fn snapshot(program: &str, verb: &str, validator: &Validator, file: &Path) -> Command {
    let mut command = command(program);
    command.args(["snapshot", verb]).arg(&validator.home).arg(file);
    command
}

#[track_caller]
fn assert_says(text: &str, part: &str) {
    assert!(text.contains(part), "{text:?} lacks {part:?}");
}
