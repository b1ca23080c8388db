//! Which security fixes of Rust crates go live by `cargo update` and `suture build`.
//!
//! Each fix has a small daemon in `benches/updates`. The build with the fix says what is right: a patched
//! daemon must answer its probe alike, and go on with its work.

mod daemon;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;
use serde_json::Value;

use crate::Failure;
use crate::outcomes::old_state;
use daemon::Daemon;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/updates");
/// Refusals that mean another layout of live objects.
const LAYOUTS: [&str; 2] = ["type-layout-changed", "vtable-changed"];

#[derive(Deserialize)]
struct List {
    update: Vec<Update>,
}

#[derive(Deserialize)]
struct Update {
    #[serde(rename = "crate")]
    name: String,
    advisory: String,
    /// Without the fix, and with it.
    versions: [String; 2],
    /// More keys of the dependency.
    options: Option<String>,
    /// More dependencies.
    #[serde(default)]
    others: Vec<String>,
    /// Whether both builds are known to crash without a patch.
    #[serde(default)]
    crashes: bool,
}

/// Prints a row for each of the `chosen` crates, or for all. Builds stay in `directory`, and are made only once.
/// Fails if a patch went wrong.
pub(crate) fn measure(suture: &Path, directory: &Path, chosen: &[String]) -> Result<(), Failure> {
    let list: List = toml::from_str(&fs::read_to_string(Path::new(SOURCES).join("updates.toml"))?)?;
    if let Some(unknown) = chosen.iter().find(|name| list.update.iter().all(|update| update.name != **name)) {
        return Err(format!("{SOURCES}/updates.toml has no crate `{unknown}`").into());
    }
    fs::create_dir_all(directory)?;
    let (suture, directory) = (&suture.canonicalize()?, directory.canonicalize()?);
    println!("| crate | advisory | functions | result |\n| --- | --- | --- | --- |");
    let mut wrong = Vec::new();
    for update in list.update.iter().filter(|update| chosen.is_empty() || chosen.contains(&update.name)) {
        let trial = Trial { suture, update, work: directory.join(&update.name) };
        let cells = trial.run().unwrap_or_else(|failure| {
            wrong.push(update.name.as_str());
            format!("| FAILED: {}", failure.to_string().replace('\n', " "))
        });
        println!("| {} {} | {} | {cells} |", update.name, update.versions[1], update.advisory);
    }
    if wrong.is_empty() { Ok(()) } else { Err(format!("these failed: {}", wrong.join(", ")).into()) }
}

struct Trial<'a> {
    suture: &'a Path,
    update: &'a Update,
    work: PathBuf,
}

impl Trial<'_> {
    fn run(&self) -> Result<String, Failure> {
        let report = self.compare()?;
        let list = |key: &str| report[key].as_array().map_or(&[][..], Vec::as_slice);
        let others = list("changed").iter().filter(|function| function["why"] != "code").count();
        let functions = format!("{} ({others})", list("changed").len());
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let result = match list("refusals") {
            [] => self.try_live()?,
            [only] if only["code"] == "no-difference" => self.try_nothing()?,
            all => {
                let is_layout = |refusal: &&Value| LAYOUTS.iter().any(|code| refusal["code"] == *code);
                let first = all.iter().find(is_layout).unwrap_or(&all[0]);
                let symbol = text(&first["symbol"]);
                let name = symbol.trim_start_matches('<').split(['<', ' ']).next().unwrap_or_default();
                let more =
                    if all.len() > 1 { format!(", and {} more", all.len() - 1) } else { String::new() };
                format!("{}: `{name}`{more}", text(&first["code"]))
            }
        };
        Ok(format!("{functions} | {result}"))
    }

    /// The report of `suture build`, or of `suture diff` on the builds that it has kept.
    fn compare(&self) -> Result<Value, Failure> {
        let mut command = self.suture();
        if self.work.join("daemon.new").exists() {
            command.args(["diff", "--old", "daemon.old", "--new", "daemon.new"]);
        } else {
            self.write_source()?;
            command.args(["build", "--source", "source", "--patch", "fix.patch", "--keep", "."]);
            command.args(["--run", "cargo build --release --locked", "--artifact", "target/release/daemon"]);
        }
        let output = command.args(["--json", "-o", "fix.delta"]).env_remove("CARGO_TARGET_DIR").output()?;
        fs::write(self.work.join("report.json"), &output.stdout)?;
        match output.status.code() {
            Some(0 | 3) => Ok(serde_json::from_slice(&output.stdout)?),
            _ => Err(String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into()),
        }
    }

    /// Writes the daemon with the old version in its lock file, and the update as a patch.
    fn write_source(&self) -> Result<(), Failure> {
        let (source, Update { name, versions, options, others, .. }) =
            (self.work.join("source"), self.update);
        fs::create_dir_all(source.join("src"))?;
        fs::copy(Path::new(SOURCES).join("daemon.rs"), source.join("src/main.rs"))?;
        fs::copy(Path::new(SOURCES).join(format!("services/{name}.rs")), source.join("src/service.rs"))?;
        fs::write(source.join("suture.toml"), "[critical]\nnone = \"it takes part in no consensus\"\n")?;
        let options = options.as_ref().map_or_default(|options| format!(", {options}"));
        let package = "[workspace]\n[package]\nname = \"daemon\"\nversion = \"1.0.0\"\nedition = \"2024\"\n[dependencies]";
        let series = versions[0].rsplit_once('.').map_or("*", |(series, _)| series);
        let manifest =
            format!("{package}\n{name} = {{ version = \"{series}\"{options} }}\n{}\n", others.join("\n"));
        fs::write(source.join("Cargo.toml"), manifest)?;
        let run = |program: &str, words: &[&str]| -> Result<Vec<u8>, Failure> {
            let output = Command::new(program).args(words).current_dir(&source).output()?;
            if output.status.success() {
                Ok(output.stdout)
            } else {
                Err(String::from_utf8_lossy(&output.stderr).into())
            }
        };
        run("cargo", &["generate-lockfile"])?;
        run("cargo", &["update", "-p", name, "--precise", &versions[0]])?;
        run("git", &["init", "--quiet"])?;
        run("git", &["add", "."])?;
        run("cargo", &["update", "-p", name, "--precise", &versions[1]])?;
        fs::write(self.work.join("fix.patch"), run("git", &["diff", "--no-color", "--no-ext-diff"])?)?;
        run("git", &["checkout", "Cargo.lock"]).map(drop)
    }

    fn try_live(&self) -> Result<String, Failure> {
        let (mut daemon, [before, after]) = match self.start() {
            Err(_) if self.update.crashes => return Ok("not tried: it crashes without a patch".to_owned()),
            started => started?,
        };
        let mut state = "";
        for (verb, expected) in [("apply", &after), ("revert", &before), ("apply", &after)] {
            let mut command = self.suture();
            let output = command.args([verb, "fix.delta", "--pid", &daemon.pid().to_string()]).output()?;
            state = old_state(&output);
            let has_old_code = verb == "apply" && output.status.code() == Some(6);
            if !output.status.success() && !has_old_code {
                return Err(format!(
                    "{verb}: {}",
                    String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
                )
                .into());
            }
            let answer =
                daemon.probe().map_err(|failure| format!("wrong in silence after {verb}: {failure}"))?;
            if answer != *expected {
                return Err(
                    format!("wrong in silence after {verb}: `{answer}` in place of `{expected}`").into()
                );
            }
        }
        let cure = if before == after { "; the probe shows no fix" } else { "" };
        Ok(format!("live{cure}{state}"))
    }

    fn try_nothing(&self) -> Result<String, Failure> {
        let (_, [before, after]) = self.start()?;
        if before == after {
            Ok("both builds are equal".to_owned())
        } else {
            Err("the fix was overlooked".into())
        }
    }

    /// The old build, and the answers of both builds.
    fn start(&self) -> Result<(Daemon, [String; 2]), Failure> {
        let after = Daemon::start(&self.work.join("daemon.new"))?.probe()?;
        let mut daemon = Daemon::start(&self.work.join("daemon.old"))?;
        let before = daemon.probe()?;
        fs::write(self.work.join("probe.txt"), format!("{before}\n{after}\n"))?;
        Ok((daemon, [before, after]))
    }

    fn suture(&self) -> Command {
        let mut command = Command::new(self.suture);
        command.current_dir(&self.work).env("SUTURE_STATE_DIR", self.work.join("state")).stdin(Stdio::null());
        command
    }
}
