//! Runs `suture` and records what a person at a terminal would see.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// Creates `directory`, without what an earlier run has left in it.
pub fn empty_directory(directory: PathBuf) -> PathBuf {
    let _ = std::fs::remove_dir_all(&directory);
    std::fs::create_dir_all(&directory).unwrap();
    directory
}

/// The program, to be run in `directory`, without environment variables that affect its output.
pub fn suture_in(program: &Path, directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(directory);
    for variable in ["SUTURE_LOG", "SUTURE_TRUST_DIR", "NO_COLOR", "COLUMNS"] {
        command.env_remove(variable);
    }
    command
}

/// A command line and its output as one text.
pub fn format_transcript(arguments: &[&str], output: &Output) -> String {
    let part = |name: &str, bytes: &[u8]| match String::from_utf8_lossy(bytes) {
        text if text.is_empty() => String::new(),
        text => format!("--- {name}\n{text}"),
    };
    format!(
        "$ suture {}\n{}{}--- exit {}\n",
        arguments.join(" "),
        part("stdout", &output.stdout),
        part("stderr", &output.stderr),
        output.status.code().unwrap()
    )
}
