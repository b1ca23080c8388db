//! Starts, patches and questions validators of the demo chain, for its tests and its benchmark.
//!
//! It runs the programs and deltas that `demo/build-chain` has made. Any failure is a panic.

#![expect(clippy::missing_panics_doc, reason = "a failure is always a panic")]

mod network;
mod validator;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

pub use network::Network;
pub use validator::Validator;

/// Only a test that fails waits this long.
const PATIENCE: Duration = Duration::from_mins(3);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A file that `demo/build-chain` has made. `CHAIN_PROGRAMS` can name another directory than its usual one.
pub fn built(name: &str) -> PathBuf {
    let usual = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../target/chain/out");
    let path = std::env::var_os("CHAIN_PROGRAMS").map_or_else(usual, PathBuf::from).join(name);
    assert!(path.exists(), "{} is missing. Run `make chain`", path.display());
    path
}

/// A command for a built program, which ends when the calling thread does.
pub fn command(program: &str) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]).arg(built(program));
    command
}

/// Runs a command that must succeed, and returns its output.
pub fn succeeds(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert!(status.success(), "{command:?}: {status}\n{stdout}{stderr}");
    stdout.into_owned()
}

/// Runs a command that must end with exit code 1, and returns its error.
pub fn fails(command: &mut Command) -> String {
    let Output { status, stderr, .. } = command.output().unwrap();
    let stderr = String::from_utf8_lossy(&stderr).into_owned();
    assert_eq!(status.code(), Some(1), "{command:?}: {stderr}");
    stderr
}

/// Waits for a condition.
#[track_caller]
pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < PATIENCE, "waited in vain until {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// One frame of `POST /transactions`.
pub fn frame(key: &str, value: &str) -> Vec<u8> {
    [&[key.len() as u8][..], &(value.len() as u16).to_be_bytes(), key.as_bytes(), value.as_bytes()].concat()
}
