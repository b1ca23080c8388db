//! Checks statements with securesystemslib and in-toto-attestation.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use suture_test_support::python;

const FOREIGN: &str = include_str!("../trust/foreign.py");
const PACKAGES: [&str; 3] = ["securesystemslib==1.6.0", "cryptography==51.0.1", "in-toto-attestation==0.9.3"];

/// Returns their result for each line of `file`.
pub(crate) fn foreign(here: &Path, file: &str, key: &str) -> Vec<Value> {
    let mut command = Command::new(python(&PACKAGES));
    let output = command.args(["-c", FOREIGN, "verify", file, key]).current_dir(here).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}
