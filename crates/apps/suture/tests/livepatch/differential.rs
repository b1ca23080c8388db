//! Patches generated services that have served requests, and compares them with their fixed builds.
//!
//! The rule: a patched process answers as the fixed build does. Otherwise Suture refuses, or reports the
//! process as not protected, and no answer is worse than before.
//!
//! `DIFFERENTIAL_SEEDS` selects the services: a range such as `0..1000`, or a number of seeds for each shape.
//! `DIFFERENTIAL_SUTURE` selects another program to test.

mod c;
mod go;
mod jvm;
mod service;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::iter::StepBy;
use std::ops::Range;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use service::{BUILDS, Language, SHAPES, Service, Shape};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Protected,
    NotProtected,
    Refused,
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

fn suture(directory: &Path, arguments: &[&str]) -> Option<i32> {
    let program =
        std::env::var_os("DIFFERENTIAL_SUTURE").unwrap_or_else(|| env!("CARGO_BIN_EXE_suture").into());
    let mut command = Command::new(program);
    command.current_dir(directory).env("SUTURE_STATE_DIR", directory.join("state"));
    command.args(arguments).output().unwrap().status.code()
}

/// The outcome of one fix, or how it breaks the rule.
fn trial(language: &dyn Language, service: &Service, directory: &Path) -> Result<Outcome, String> {
    let probes = service.probes();
    match suture(directory, &[language.prepare(service, directory), vec!["-o", "fix.delta"]].concat()) {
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
    assert_ne!(before, fixed, "the probes don't show the fix of {service:?}");
    let pid = process.0.id().to_string();
    // Its loop never ends, so a wait for it can only time out.
    let deadline = if service.fixed().shape == Shape::MovedCheck { "3s" } else { "60s" };
    let operate = |verb| suture(directory, &[verb, "fix.delta", "--pid", &pid, "--deadline", deadline]);
    let (exit, patched) = (operate("apply"), process.answers(&probes));
    let is_no_worse = |answers: &[String]| {
        (0..probes.len()).all(|at| answers[at] == before[at] || answers[at] == fixed[at])
    };
    let outcome = match exit {
        Some(0) if patched == fixed => Outcome::Protected,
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
    match (operate("revert"), process.answers(&probes)) {
        (Some(0), reverted) if is_no_worse(&reverted) => Ok(outcome),
        (exit, reverted) => Err(format!("revert exits with {exit:?}, and it answers {}", reverted.concat())),
    }
}

/// By default, every `stride`th shape is tried once.
fn seeds(stride: usize) -> StepBy<Range<u64>> {
    let Ok(text) = std::env::var("DIFFERENTIAL_SEEDS") else {
        return (stride as u64 - 1..SHAPES.len() as u64).step_by(stride);
    };
    let range = text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    let range = range.or_else(|| Some(0..text.parse::<u64>().ok()? * SHAPES.len() as u64));
    range
        .expect("DIFFERENTIAL_SEEDS is a range such as 0..1000, or a number of seeds for each shape")
        .step_by(1)
}

fn check(language: &dyn Language, stride: usize) {
    let (mut counts, mut faults) = (BTreeMap::<Outcome, u32>::new(), Vec::new());
    for seed in seeds(stride) {
        let service = Service::generate(seed);
        let (directory, shape) = (tempfile::tempdir().unwrap(), service.fixed().shape);
        let needs_hook = matches!(shape, Shape::StartupWithHook | Shape::NewVariableWithHook);
        let must_go_live = shape.must_go_live() && (language.has_hooks() || !needs_hook);
        let fault = match trial(language, &service, directory.path()) {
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
