//! Runs a command of the long way as a child, passes on its progress, and reads its document.

use std::ffi::{OsStr, OsString};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use suture_host::Failure;
use suture_host::audit::act::INTERRUPTED;

use super::is_root;
use crate::Voice;

pub(crate) struct Suture {
    arguments: Vec<OsString>,
    needs_root: bool,
}

impl Suture {
    pub(crate) fn new(words: &[&str]) -> Self {
        Self { arguments: words.iter().map(OsString::from).collect(), needs_root: false }
    }

    /// Adds `--name=VALUE` for each value. In that form no value is taken for an option.
    pub(crate) fn with(mut self, name: &str, values: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        let option = OsString::from(format!("--{name}="));
        self.arguments.extend(
            values.into_iter().map(|value| [&option, value.as_ref()].into_iter().collect::<OsString>()),
        );
        self
    }

    /// Another user runs it through `sudo`.
    pub(crate) fn by_root(self, needs_root: bool) -> Self {
        Self { needs_root, ..self }
    }

    /// Its document, whatever its exit code, unless that is an error.
    pub(crate) fn run(self, directory: &Path, voice: &dyn Voice) -> Result<Value, Failure> {
        let mut command = Command::new("/proc/self/exe");
        let name = format!("`suture {}`", self.arguments[0].display());
        let mut failure = Failure::unexpected(format!("{name} has given no answer"));
        if self.needs_root && !is_root() {
            failure = Failure::usage(format!("{name} needs root, and `sudo` has failed"))
                .help("use a machine on which you may run sudo");
            command = Command::new("sudo");
            command.arg("--").arg(std::env::current_exe().map_err(|error| failure.clone().why(&error))?);
        }
        command.arg("--json").args(self.arguments).current_dir(directory);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| failure.clone().why(&error))?;
        let (said, mut last, mut has_failed) =
            (child.stderr.take().map(BufReader::new), String::new(), false);
        let output = std::thread::scope(|scope| {
            let waiting = scope.spawn(|| child.wait_with_output());
            for line in said.into_iter().flat_map(|said| said.split(b'\n')).map_while(Result::ok) {
                last = String::from_utf8_lossy(&line).into_owned();
                has_failed |= last.starts_with("error:");
                if !has_failed && !last.starts_with("note:") {
                    voice.step(&format!("  {last}"));
                }
            }
            waiting.join().ok()?.ok()
        });
        let document: Value = output
            .and_then(|output| serde_json::from_slice(&output.stdout).ok())
            .ok_or_else(|| failure.why(&last))?;
        let Some(error) = document.get("error") else { return Ok(document) };
        let [what, why, help] = ["what", "why", "help"].map(|key| error[key].as_str().map(str::to_owned));
        let kind = if error["exit"] == 1 { Failure::unexpected("") } else { Failure::usage("") };
        let code = if error["code"] == INTERRUPTED { INTERRUPTED } else { kind.code };
        Err(Failure { what: what.unwrap_or_default(), why, help, code, ..kind })
    }
}
