//! Runs the binary in a directory of its own and records what a person would see.

use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::Value;
use suture_test_support::{empty_directory, format_transcript, suture_in};

/// A fresh directory for one test.
pub(crate) fn directory(name: &str) -> PathBuf {
    empty_directory(Path::new(env!("CARGO_TARGET_TMPDIR")).join("case").join(name))
}

pub(crate) fn run(here: &Path, arguments: &[&str]) -> Output {
    suture_in(Path::new(env!("CARGO_BIN_EXE_suture")), here, arguments).output().unwrap()
}

/// Runs a command line that must succeed, and returns its document.
pub(crate) fn document(here: &Path, arguments: &[&str]) -> Value {
    let output = run(here, &[arguments, &["--json"]].concat());
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The command line and its output as one text, the times of operations left out.
pub(crate) fn transcript(here: &Path, arguments: &[&str]) -> String {
    without_act_times(here, format_transcript(arguments, &run(here, arguments)))
}

/// Replaces the timestamps of operations with a placeholder.
fn without_act_times(here: &Path, mut text: String) -> String {
    let cases = std::fs::read_dir(here.join("cases")).into_iter().flatten().flatten();
    for case in cases {
        let timeline = std::fs::read_to_string(case.path().join("timeline.jsonl")).unwrap_or_default();
        for line in timeline.lines() {
            let act: Value = serde_json::from_str(line).unwrap_or_default();
            if let Some(at) = act["at"].as_str() {
                text = text.replace(at, "TIME-OF-THE-ACT-Z---");
            }
        }
    }
    text
}

/// The names in a directory, ascending.
pub(crate) fn names(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}
