//! Which security fixes of Go modules go live by `suture build --module`.
//!
//! The build with the fix says what is right: a patched program must answer its probe alike.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;

use crate::Failure;
use crate::outcomes::{NOT_PROTECTED, ended, old_state};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/go-fixes");
const START_MAX: Duration = Duration::from_mins(2);

#[derive(Deserialize)]
struct List {
    fix: Vec<Fix>,
    program: BTreeMap<String, Program>,
}

#[derive(Deserialize)]
struct Fix {
    program: String,
    advisory: String,
    /// Without the fix, and with it.
    versions: [String; 2],
    only: Vec<String>,
    /// Types whose new tags or methods the fix doesn't depend on.
    #[serde(default)]
    compatible: Vec<String>,
    /// The values of new fields and variables.
    #[serde(default)]
    values: Vec<String>,
}

#[derive(Deserialize)]
struct Program {
    module: String,
    package: Option<String>,
    /// The arguments of a run before the start.
    prepare: Option<String>,
    #[serde(default)]
    arguments: String,
    probe: String,
}

/// Prints a row for each fix of the `chosen` programs and advisories, or for all. Fails if a patch went wrong.
pub(crate) fn measure(suture: &Path, directory: &Path, chosen: &[String]) -> Result<(), Failure> {
    let list: List = toml::from_str(&fs::read_to_string(Path::new(SOURCES).join("fixes.toml"))?)?;
    let is_named = |fix: &Fix, name: &String| [&fix.program, &fix.advisory].contains(&name);
    if let Some(unknown) = chosen.iter().find(|name| !list.fix.iter().any(|fix| is_named(fix, name))) {
        return Err(format!("{SOURCES}/fixes.toml has no `{unknown}`").into());
    }
    fs::create_dir_all(directory)?;
    let (suture, directory) = (&suture.canonicalize()?, directory.canonicalize()?);
    println!("| program | advisory | functions | result |\n| --- | --- | --- | --- |");
    let mut wrong = Vec::new();
    for fix in
        list.fix.iter().filter(|fix| chosen.is_empty() || chosen.iter().any(|name| is_named(fix, name)))
    {
        let program = list.program.get(&fix.program).ok_or("a fix has no program")?;
        let cells = Trial { suture, fix, program, work: directory.join(&fix.advisory) }.run().unwrap_or_else(
            |failure| {
                wrong.push(fix.advisory.as_str());
                format!("| FAILED: {}", failure.to_string().replace('\n', " "))
            },
        );
        println!("| {} {} | {} | {cells} |", fix.program, fix.versions[1], fix.advisory);
    }
    if wrong.is_empty() { Ok(()) } else { Err(format!("these failed: {}", wrong.join(", ")).into()) }
}

struct Trial<'a> {
    suture: &'a Path,
    fix: &'a Fix,
    program: &'a Program,
    work: PathBuf,
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Trial<'_> {
    fn run(&self) -> Result<String, Failure> {
        let report: Value = serde_json::from_str(&self.compare()?)?;
        let list = |key: &str| report[key].as_array().map_or(&[][..], Vec::as_slice);
        let result = match list("refusals") {
            [] => self.try_live()?,
            [first, others @ ..] => {
                let [code, symbol] = ["code", "symbol"].map(|key| first[key].as_str().unwrap_or_default());
                let more =
                    if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
                format!("{code}: `{}`{more}", symbol.rsplit('/').next().unwrap_or_default())
            }
        };
        Ok(format!("{} | {result}", list("changed").len()))
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = Command::new("bash");
        shell.args(["-euc", script]).current_dir(&self.work).stdin(Stdio::null());
        shell
            .env("SUTURE", self.suture)
            .env("SOURCES", SOURCES)
            .env("SUTURE_STATE_DIR", self.work.join("state"));
        shell.env("CGO_ENABLED", "0").env("no_proxy", "127.0.0.1");
        shell
    }

    /// The report of `suture build`, or of `suture diff` on the builds that it has kept.
    fn compare(&self) -> Result<String, Failure> {
        let (Fix { program: name, advisory, versions: [old, new], only, .. }, module) =
            (self.fix, &self.program.module);
        fs::create_dir_all(self.work.join("source"))?;
        let (fetch, package, source) = match &self.program.package {
            Some(package) => (format!("go get {package}@{old}"), package.as_str(), ""),
            None => (
                format!(
                    r#"find "$SOURCES" '(' -name {name}.go -o -name {advisory}.go ')' -exec cp {{}} . ';'
                    go get {module}@{old}; go mod tidy"#
                ),
                ".",
                "--source source",
            ),
        };
        let types: Vec<_> = self
            .fix
            .compatible
            .iter()
            .map(
                |name| {
                    if name.contains('.') { format!("{module}/{name}") } else { format!("{module}.{name}") }
                },
            )
            .map(|name| format!("--type {name}=compatible:unrelated"))
            .collect();
        let values: Vec<_> = self.fix.values.iter().map(|value| format!("--value '{value}'")).collect();
        let (types, values) = (types.join(" "), values.join(" "));
        let script = format!(
            r#"[ ! -e fix.new ] || exec "$SUTURE" --json diff --old fix.old --new fix.new {types} -o fix.delta
            (cd source; [ -e go.mod ] || go mod init example.org/daemon; {fetch}; go build -trimpath -ldflags=-s -o ../stock {package})
            trap 'for file in kept/*; do [ ! -e $file ] || mv $file fix.${{file##*.}}; done' EXIT
            "$SUTURE" --json build --running stock {source} --module {module}@{new} --only {} {types} {values} --keep kept -o fix.delta"#,
            only.join(" --only ")
        );
        let report = ended(self.shell(&script).output()?, &[0, 3])?;
        fs::write(self.work.join("report.json"), &report)?;
        Ok(report)
    }

    fn probe(&self) -> Result<String, Failure> {
        ended(self.shell(&self.program.probe).output()?, &[0])
    }

    /// A build that runs, and its answer.
    fn start(&self, build: &str) -> Result<(Running, String), Failure> {
        let prepare = self.program.prepare.as_ref().map_or_default(|words| format!("./{build} {words}"));
        let mut command =
            self.shell(&format!("rm -rf data\n{prepare}\nexec ./{build} {}", self.program.arguments));
        let log = File::create(self.work.join(format!("{build}.log")))?;
        let (running, begun) =
            (Running(command.stdout(log.try_clone()?).stderr(log).spawn()?), Instant::now());
        loop {
            match self.probe() {
                Ok(answer) => return Ok((running, answer)),
                Err(why) if begun.elapsed() > START_MAX => {
                    return Err(format!("{build} doesn't answer: {why}").into());
                }
                Err(_) => std::thread::sleep(Duration::from_millis(200)),
            }
        }
    }

    /// Unused closures count as old code until the next garbage collection, which requests bring about.
    fn settled_state(&self, running: &Running) -> Result<&'static str, Failure> {
        const REQUESTS_MAX: usize = 40;
        for _ in 0..REQUESTS_MAX {
            self.probe()?;
            let again = self
                .shell(&format!(r#"exec "$SUTURE" apply fix.delta --pid {}"#, running.0.id()))
                .output()?;
            if again.status.success() {
                return Ok(old_state(&again));
            }
        }
        Ok(NOT_PROTECTED)
    }

    fn try_live(&self) -> Result<String, Failure> {
        let after = self.start("fix.new")?.1;
        let (running, before) = self.start("stock")?;
        let mut first = "";
        for (verb, expected) in [("apply", &after), ("revert", &before), ("apply", &after)] {
            let output = self
                .shell(&format!(r#"exec "$SUTURE" {verb} fix.delta --pid {}"#, running.0.id()))
                .output()?;
            fs::write(self.work.join(format!("{verb}.log")), &output.stdout)?;
            first = old_state(&output);
            ended(output, &[0, 6])?;
            let answer =
                self.probe().map_err(|failure| format!("wrong in silence after {verb}: {failure}"))?;
            if answer != *expected {
                return Err(
                    format!("wrong in silence after {verb}: `{answer}` in place of `{expected}`").into()
                );
            }
        }
        let settled = if first == NOT_PROTECTED { self.settled_state(&running)? } else { first };
        let remarks = [
            (!self.fix.compatible.is_empty(), " with `--type`"),
            (!self.fix.values.is_empty(), " with `--value`"),
            (before == after, "; the probe shows no fix"),
            (settled != first, "; protected only after further requests"),
            (true, settled),
        ];
        Ok(remarks
            .into_iter()
            .filter(|(holds, _)| *holds)
            .fold("live".to_owned(), |text, (_, remark)| text + remark))
    }
}
