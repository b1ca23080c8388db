//! Published fixes of jars in running JVMs: which go live, and what they cost.

mod costs;
mod fixes;
mod loading;

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use serde::Deserialize;
use serde_json::Value;

use crate::Failure;
use crate::outcomes::{ended, old_state};
pub(crate) use costs::measure as costs;
pub(crate) use fixes::measure as fixes;
pub(crate) use loading::measure as loading;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/jvm-fixes");

#[derive(Deserialize)]
struct Fix {
    advisory: String,
    artifact: String,
    /// Without the fix, and with it.
    versions: [String; 2],
    classes: Vec<String>,
    #[serde(default)]
    choices: Vec<String>,
    /// The class that tries the hole. Empty if there is none.
    #[serde(default)]
    probe: String,
}

fn list() -> Result<Vec<Fix>, Failure> {
    #[derive(Deserialize)]
    struct List {
        fix: Vec<Fix>,
    }
    Ok(toml::from_str::<List>(&fs::read_to_string(Path::new(SOURCES).join("fixes.toml"))?)?.fix)
}

/// The directory with a jar from Maven and those that it needs.
fn libraries(coordinates: &str) -> Result<String, Failure> {
    let mut command = Command::new(Path::new(SOURCES).join("../../scripts/foreign"));
    Ok(ended(command.args(["maven", coordinates]).output()?, &[0])?.trim().to_owned())
}

/// The name of a class that a delta changes, with its old and its new file.
type Host = (String, [Vec<u8>; 2]);

/// A fix, with a directory of its own.
struct Trial<'a> {
    suture: PathBuf,
    fix: &'a Fix,
    work: PathBuf,
}

/// The answer of `suture` when a JVM refuses an operation.
#[derive(Debug)]
struct Refused(String);

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refused {}

/// A JVM that runs `Trial.java`.
struct Running(Child, BufReader<ChildStdout>);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Running {
    fn ask(&mut self, line: &str) -> Result<String, Failure> {
        writeln!(self.0.stdin.as_ref().ok_or("the JVM has no input")?, "{line}")?;
        let mut lines = (&mut self.1).lines().map_while(Result::ok);
        Ok(lines
            .find_map(|line| Some(line.strip_prefix("answer: ")?.to_owned()))
            .ok_or("the JVM has ended; see java.log")?)
    }
}

impl<'a> Trial<'a> {
    fn new(suture: &Path, directory: &Path, fix: &'a Fix) -> Result<Self, Failure> {
        let work = directory.join(&fix.advisory);
        fs::create_dir_all(&work)?;
        Ok(Self { suture: suture.canonicalize()?, fix, work: work.canonicalize()? })
    }

    fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(program.as_ref());
        command.current_dir(&self.work).env("SUTURE_STATE_DIR", self.work.join("state"));
        command
    }

    /// Makes `fix.delta`, and returns the report.
    fn build(&self) -> Result<Value, Failure> {
        let Fix { artifact, versions: [old, new], classes, choices, .. } = self.fix;
        let mut command = self.command(&self.suture);
        command.args([
            "--json",
            "build",
            "--package",
            &format!("{artifact}:{old}"),
            "--to",
            new,
            "-o",
            "fix.delta",
        ]);
        command.args(classes.iter().map(|class| format!("--class={class}"))).args(choices);
        Ok(serde_json::from_str(&ended(command.output()?, &[0, 3])?)?)
    }

    /// The class path with the old release, or with the new one.
    fn class_path(&self, side: usize) -> Result<String, Failure> {
        Ok(format!(".:{}/*", libraries(&format!("{}:{}", self.fix.artifact, self.fix.versions[side]))?))
    }

    fn compile(&self, probe: &str) -> Result<(), Failure> {
        let mut command = self.command("javac");
        command.args([
            "-J-XX:TieredStopAtLevel=1",
            "-Xlint:all,-classfile,-path",
            "-Werror",
            "-proc:none",
            "-d",
            ".",
            "-cp",
            &self.class_path(0)?,
        ]);
        let files = ["Trial", probe].into_iter().filter(|name| !name.is_empty());
        ended(command.args(files.map(|name| format!("{SOURCES}/{name}.java"))).output()?, &[0]).map(drop)
    }

    fn start(
        &self,
        side: usize,
        options: &[&str],
        probe: &str,
        classes: &[String],
    ) -> Result<Running, Failure> {
        let mut command = self.command("java");
        command.args(options).args(["-cp", &self.class_path(side)?, "Trial", probe]).args(classes);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(self.work.join("java.log"))?)
            .spawn()?;
        let output = child.stdout.take().ok_or("the JVM has no output")?;
        Ok(Running(child, BufReader::new(output)))
    }

    /// Returns what a row says of old state.
    fn operate(&self, verb: &str, jvm: &Running) -> Result<&'static str, Failure> {
        let output = self
            .command(&self.suture)
            .args([verb, "fix.delta", "--pid", &jvm.0.id().to_string()])
            .output()?;
        if output.status.code() == Some(4) {
            return Err(Refused(String::from_utf8_lossy(&output.stdout).replace('\n', " ")).into());
        }
        let state = old_state(&output);
        ended(output, &[0, 6]).map(|_| state)
    }

    fn hosts(&self) -> Result<Vec<Host>, Failure> {
        let delta = suture_delta::format::read(&fs::read(self.work.join("fix.delta"))?)?;
        let file = |symbol| delta.content(symbol).unwrap_or_default().to_vec();
        Ok(delta
            .meta
            .kind
            .classes()
            .iter()
            .flat_map(|own| &own.hosts)
            .map(|host| (host.name.replace('/', "."), [host.old, host.new].map(file)))
            .collect())
    }
}
