//! Patches generated services that have served requests, and compares them with their fixed builds.
//!
//! The rule: a patched process answers as the fixed build does. Otherwise Suture refuses, or reports the
//! process as not protected or its old state as unknown, and no answer is worse than before.
//!
//! `DIFFERENTIAL_SEEDS` selects the services by a range, such as `37..1037`. The first 37 have fixed shapes.
//! `DIFFERENTIAL_SUTURE` selects another program to test.

mod c;
mod go;
mod jvm;
mod parts;
mod service;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use service::{BUILDS, Language, SHAPES, Service, Shape};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Protected,
    NotProtected,
    Refused,
    /// Old state changes an answer, and Suture has stated a doubt.
    Unknown,
    /// It has stated none.
    Missed,
}

/// A service whose crash is an answer like any other.
struct Process(Child, BufReader<ChildStdout>);

impl Process {
    fn start(mut command: Command) -> Self {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Self(child, output)
    }

    fn answers(&mut self, requests: &[String]) -> Vec<String> {
        let answer = |request| {
            let mut line = String::new();
            match writeln!(self.0.stdin.as_ref().unwrap(), "{request}")
                .and_then(|()| self.1.read_line(&mut line))
            {
                Ok(1..) => line.trim_end().to_owned(),
                _ => "crashed".to_owned(),
            }
        };
        requests.iter().map(answer).collect()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The exit code, and whether the answer has a doubt about old state.
fn suture(directory: &Path, arguments: &[&str]) -> (Option<i32>, bool) {
    let program =
        std::env::var_os("DIFFERENTIAL_SUTURE").unwrap_or_else(|| env!("CARGO_BIN_EXE_suture").into());
    let mut command = Command::new(program);
    command.current_dir(directory).env("SUTURE_STATE_DIR", directory.join("state"));
    let output = command.arg("--json").args(arguments).output().unwrap();
    let answer: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code(), answer["results"][0]["old_state"] == "unknown")
}

/// The outcome of one fix, or how it breaks the rule.
fn trial(language: &dyn Language, service: &Service, directory: &Path) -> Result<Outcome, String> {
    let probes = service.probes();
    match suture(directory, &[language.prepare(service, directory), vec!["-o", "fix.delta"]].concat()).0 {
        Some(0) => {}
        Some(3) => return Ok(Outcome::Refused),
        exit => return Err(format!("the comparison exits with {exit:?}")),
    }
    let warm = |build: &str| {
        let mut process = Process::start(language.start(&directory.join(build)));
        process.answers(&service.openings());
        let answers = process.answers(&probes);
        (process, answers)
    };
    let [(mut process, before), (_, fixed)] = BUILDS.map(warm);
    assert!(
        before != fixed && !before.concat().contains("crashed"),
        "the probes don't show the fix of {service:?}"
    );
    let pid = process.0.id().to_string();
    // Its loop never ends, so a wait for it can only time out.
    let deadline = match service.fixed().shape {
        Shape::MovedCheck => "3s",
        Shape::Composed(parts) if parts.has_worker() => "1s",
        _ => "60s",
    };
    let operate =
        |verb, deadline| suture(directory, &[verb, "fix.delta", "--pid", &pid, "--deadline", deadline]);
    let ((exit, has_doubt), patched) = (operate("apply", deadline), process.answers(&probes));
    let is_no_worse = |answers: &[String]| {
        (0..probes.len()).all(|at| answers[at] == before[at] || answers[at] == fixed[at])
    };
    let outcome = match exit {
        Some(0) if patched == fixed => Outcome::Protected,
        Some(0) if is_no_worse(&patched) && has_doubt => Outcome::Unknown,
        Some(0) if is_no_worse(&patched) => Outcome::Missed,
        Some(6) if is_no_worse(&patched) => Outcome::NotProtected,
        Some(4) if patched == before => Outcome::Refused,
        _ => {
            return Err(format!(
                "apply exits with {exit:?}, and it answers {} for {}",
                patched.concat(),
                fixed.concat()
            ));
        }
    };
    match (operate("revert", "60s").0, process.answers(&probes)) {
        (Some(0), reverted) if is_no_worse(&reverted) => Ok(outcome),
        (exit, reverted) => Err(format!("revert exits with {exit:?}, and it answers {}", reverted.concat())),
    }
}

/// By default, every `stride`th shape is tried, and as many composed services.
fn seeds(stride: usize) -> impl Iterator<Item = u64> {
    let Ok(text) = std::env::var("DIFFERENTIAL_SEEDS") else {
        return (stride as u64 - 1..2 * SHAPES.len() as u64).step_by(stride);
    };
    let range = text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    range.expect("DIFFERENTIAL_SEEDS is a range such as 37..1037").step_by(1)
}

fn check(language: &dyn Language, stride: usize) {
    let (mut counts, mut faults) = (BTreeMap::<Outcome, u32>::new(), Vec::new());
    for seed in seeds(stride) {
        let service = Service::generate(seed);
        let (directory, shape) = (tempfile::tempdir().unwrap(), service.fixed().shape);
        let needs_hook = matches!(shape, Shape::StartupWithHook | Shape::NewVariableWithHook);
        let must_go_live = shape.must_go_live() && (language.has_hooks() || !needs_hook);
        let fault = match trial(language, &service, directory.path()) {
            Ok(Outcome::Missed) if !matches!(shape, Shape::Composed(parts) if !parts.is_in_model()) => {
                "old state changes an answer, and none was found".to_owned()
            }
            Ok(Outcome::Unknown) if !matches!(shape, Shape::Composed(_)) => {
                "its old state was not found".to_owned()
            }
            Ok(outcome) if outcome == Outcome::Protected || !must_go_live => {
                *counts.entry(outcome).or_default() += 1;
                continue;
            }
            Ok(outcome) => format!("an ordinary fix ends as {outcome:?}"),
            Err(fault) => fault,
        };
        faults.push(format!("seed {seed} in {}, {:?}: {fault}", directory.keep().display(), service.fixed()));
    }
    println!("{counts:?}, {} faults", faults.len());
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn generated_fixes_keep_the_rule_with_gcc_and_clang() {
    check(&c::C, 1);
}

#[test]
fn generated_fixes_keep_the_rule_in_go() {
    check(&go::Go, 4);
}

#[test]
fn generated_fixes_keep_the_rule_in_java() {
    check(&jvm::Java::new(), 2);
}
