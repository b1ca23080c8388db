//! Runs a command of the long way as a child, passes on its progress, and reads its document.

use std::ffi::{OsStr, OsString};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use suture_host::Failure;
use suture_host::audit::act::INTERRUPTED;
use suture_host::comparison::PROJECT_FILE;
use suture_host::pipeline::{self, Outcome, Request};

use super::{is_root, scratch, write};
use crate::Progress;

/// Runs the build pipeline in a child. `marks` is the text of `suture.toml`, unless the source tree has that file.
pub(crate) fn build(
    request: impl Into<Request>,
    marks: Option<&str>,
    needs_root: bool,
    progress: &dyn Progress,
) -> Result<Outcome, Failure> {
    const REQUEST: &str = "request.json";
    let request = serde_json::to_vec(&request.into())
        .map_err(|error| Failure::usage("the build request can't be written").why(&error))?;
    let work = suture_builder::cleanup::WorkDirectory::new(scratch()?);
    write(&work.path().join(REQUEST), 0o644, request)?;
    marks.map_or(Ok(()), |marks| write(&work.path().join(PROJECT_FILE), 0o644, marks))?;
    let mut outcome =
        Suture::new(&[pipeline::COMMAND, REQUEST]).by_root(needs_root).run(work.path(), progress)?;
    if let Outcome::Built(built) | Outcome::Ported(_, Some(built)) = &mut outcome {
        let mut kept = work.path().read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let fixed = kept.find(|file| file.extension().is_some_and(|end| end == "new"));
        // Some packages alone are no program.
        let fixed = fixed.filter(|_| !suture_host::comparison::is_partial(&built.chosen().report.notes));
        built.fixed_build = fixed.and_then(|file| std::fs::read(file).ok());
    }
    Ok(outcome)
}

/// Any document of a child.
#[derive(Deserialize)]
struct Answer {
    error: Option<Explanation>,
}

#[derive(Deserialize)]
struct Explanation {
    exit: u8,
    code: String,
    what: String,
    why: Option<String>,
    help: Option<String>,
}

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
    pub(crate) fn run<T: DeserializeOwned>(
        self,
        directory: &Path,
        progress: &dyn Progress,
    ) -> Result<T, Failure> {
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
                    progress.step(&format!("  {last}"));
                }
            }
            waiting.join().ok()?.ok()
        });
        read(&output.map_or_default(|output| output.stdout)).unwrap_or_else(|| Err(failure.why(&last)))
    }
}

/// `None` if the child has printed no document.
fn read<T: DeserializeOwned>(stdout: &[u8]) -> Option<Result<T, Failure>> {
    let Some(Explanation { exit, code, what, why, help }) =
        serde_json::from_slice::<Answer>(stdout).ok()?.error
    else {
        let unknown =
            |error| Failure::unexpected(format!("the answer of a child process can't be read: {error}"));
        return Some(serde_json::from_slice(stdout).map_err(unknown));
    };
    let kind = if exit == 1 { Failure::unexpected(what) } else { Failure::usage(what) };
    let code = if code == INTERRUPTED { INTERRUPTED } else { kind.code };
    Some(Err(Failure { why, help, code, ..kind }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_answer_is_no_outcome() {
        for text in [
            "",
            "{}",
            "null",
            r#"{"id":null}"#,
            r#"{"Built":{}}"#,
            r#"{"Unchanged":["a",{}]}"#,
            r#"{"error":1}"#,
        ] {
            assert!(read::<Outcome>(text.as_bytes()).is_none_or(|read| read.is_err()), "{text}");
        }
        let interrupted = format!(r#"{{"error":{{"exit":1,"code":"{INTERRUPTED}","what":"x"}}}}"#);
        assert_eq!(read::<Outcome>(interrupted.as_bytes()).unwrap().unwrap_err().code, INTERRUPTED);
    }
}
