//! Runs the tools of the package manager, and finds the cause when they fail.

use std::io;
use std::process::{Child, Command, Output, Stdio};

use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;

/// Lines of a tool's output that an error shows.
const LINES_SHOWN: usize = 10;
/// How apt says that it has no connection to an archive.
const NO_NETWORK: [&str; 6] = [
    "Temporary failure resolving",
    "Could not resolve",
    "Something wicked happened resolving",
    "Could not connect to",
    "Cannot initiate the connection",
    "Unable to connect to",
];
const DISK_FULL: [&str; 3] = ["No space left on device", "Disk quota exceeded", "enough free space"];

/// Runs a tool that must succeed, and returns its output.
pub(crate) fn run(watch: &Watch, command: &mut Command) -> Result<String, BuildError> {
    let name = command.get_program().to_string_lossy().into_owned();
    attempt(watch, command)?
        .map_err(|said| BuildError::doing(format!("running `{name}`"))(io::Error::other(said)))
}

/// Runs a tool. The inner error is the end of its output, for a caller that knows what the failure
/// means. The outer error is a cause that any tool can have.
pub(crate) fn attempt(watch: &Watch, command: &mut Command) -> Result<Result<String, String>, BuildError> {
    let output = output(watch, command)?;
    if output.status.success() {
        return Ok(Ok(String::from_utf8_lossy(&output.stdout).into_owned()));
    }
    cause(&text(output)).map(Err)
}

/// Both output streams of a tool.
pub(super) fn text(output: Output) -> String {
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// The lines that say why a tool has failed. The error is a cause that any tool can have.
pub(super) fn cause(said: &str) -> Result<String, BuildError> {
    let line_with = |signs: &[&str]| {
        said.lines()
            .find(|line| signs.iter().any(|sign| line.contains(sign)))
            .map(|line| line.trim().to_owned())
    };
    if let Some(said) = line_with(&DISK_FULL) {
        return Err(PackageError::DiskFull { said }.into());
    }
    if let Some(said) = line_with(&NO_NETWORK) {
        return Err(PackageError::NoNetwork { said }.into());
    }
    let lines: Vec<&str> = said.lines().collect();
    let last = lines.len().saturating_sub(LINES_SHOWN);
    // dpkg goes on after an error, and its later errors often only follow from the first.
    let first = lines.iter().position(|line| line.starts_with("dpkg: error")).map(|at| at.saturating_sub(2));
    Ok(lines[first.map_or(last, |first| first.min(last))..]
        .iter()
        .take(LINES_SHOWN)
        .copied()
        .collect::<Vec<_>>()
        .join("\n"))
}

/// The output of a query, whatever its exit code: tools fail if they know only a part of the answer.
pub(crate) fn query(command: &mut Command) -> Result<String, BuildError> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.env("LC_ALL", "C.UTF-8").env_remove("LANGUAGE").stdin(Stdio::null()).output();
    let output = output.map_err(BuildError::doing(format!("running `{name}`")))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a tool until it ends, or a signal comes.
pub(super) fn output(watch: &Watch, command: &mut Command) -> Result<Output, BuildError> {
    let name = command.get_program().to_string_lossy().into_owned();
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .env("LC_ALL", "C.UTF-8")
        .env_remove("LANGUAGE");
    let output =
        watch.run(command, Child::wait_with_output).and_then(|output| watch.check().map(|()| output));
    output.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => PackageError::ToolMissing { name }.into(),
        _ => BuildError::doing(format!("running `{name}`"))(error),
    })
}
