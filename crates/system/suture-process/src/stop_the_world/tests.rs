//! Stops of a real process whose threads start and end all the time.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use super::*;
use crate::stack_check::OffCpu;

/// Finds no thread busy.
struct NeverBusy;

impl StackCheck for NeverBusy {
    fn check(&mut self, tracees: &[&Tracee]) -> Vec<Option<Obstacle>> {
        tracees.iter().map(|_| None).collect()
    }

    fn are_clear(&mut self, off_cpu: &[OffCpu]) -> Vec<bool> {
        vec![true; off_cpu.len()]
    }

    fn refusal(&self, _: &Tracee, _: Obstacle) -> Refusal {
        Refusal::NotApplied
    }
}

/// Stops a fixture until the action has run `times` times. Each time, all threads must be stopped.
fn stop_repeatedly(fixture: &str, times: usize) {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("program");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/c").join(fixture);
    let compiled = Command::new("gcc").args(["-O2", "-pthread", "-o"]).arg(&program).arg(source).status();
    assert!(compiled.unwrap().success());
    let mut child = Command::new(program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    writeln!(child.stdin.as_mut().unwrap(), "5").unwrap();
    BufReader::new(child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();

    let pid = child.id() as i32;
    let missed = Mutex::new(Vec::new());
    let runs = |tid: &i32| proc::state_and_start(*tid).is_ok_and(|(state, _)| !"tZX".contains(state));
    let none = Duration::ZERO;
    let section = CriticalSection {
        memory: &RemoteMemory::open(pid).unwrap(),
        budget: StepOutBudget { per_thread: none, all: none, each: none, last_busy: None },
        awaited: None,
        checker: &|| Box::new(NeverBusy),
        action: &|_, _| {
            lock(&missed).extend(proc::threads(pid).unwrap().into_iter().filter(runs));
            Ok(())
        },
        prefault: None,
    };
    let succeeds = |_: &usize| match stop(pid, &section).result {
        Ok(()) => true,
        Err(StopError::Refused(Refusal::Unstoppable { .. })) => false,
        Err(other) => panic!("{other:?}"),
    };
    assert_eq!((0..times * 20).filter(succeeds).take(times).count(), times);
    assert!(child.wait().unwrap().success());
    assert_eq!(*lock(&missed), [0; 0], "these threads ran during a stop");
}

#[test]
fn no_new_thread_runs_during_a_stop() {
    stop_repeatedly("churn.c", 3000);
}

#[test]
fn no_thread_that_starts_untraced_runs_during_a_stop() {
    stop_repeatedly("untraced_threads.c", 300);
}
