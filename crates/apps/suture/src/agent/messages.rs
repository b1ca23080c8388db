//! What the agent's thread is told, in the words of the step machine.

use std::sync::mpsc::Sender;

use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};
use suture_agent::{Bundle, End, Outcome, ProcessRefusal, Status};
use suture_process::ProcessEvent;

use super::control::Query;
use super::worker::ProcessResult;

/// What the agent's thread is told by others.
pub(super) enum Message {
    /// The kernel tells of a process.
    Process(ProcessEvent),
    /// It no longer does, or never did: why.
    Untold(String),
    Operated {
        order: u64,
        results: Result<Vec<ProcessResult>, String>,
        pids: Vec<i32>,
    },
    Cataloged(Result<Vec<Bundle>, String>),
    Checked {
        bundle: String,
        check: usize,
        answer: Result<(), String>,
    },
    Fetched(Result<(), String>),
    Asked(Query, Sender<String>),
    Stop,
}

/// What `suture agent status` shows.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Running {
    #[serde(flatten)]
    pub(super) status: Status,
    /// Where bundles come from.
    pub(super) source: String,
    /// Whether the kernel tells of new processes, so that a program that starts again is patched at once.
    pub(super) told_by_kernel: bool,
    /// The processes that can't be examined, so that nobody knows whether they need a patch.
    pub(super) unexamined: Vec<i32>,
    /// What keeps the agent from its work.
    pub(super) problems: Vec<String>,
}

/// A worker that has crashed has refused for all.
pub(super) fn outcomes(results: Result<Vec<ProcessResult>, String>, pids: &[i32]) -> Vec<Outcome> {
    match results {
        Ok(results) => {
            let outcome = |result: ProcessResult| Outcome {
                pid: result.pid,
                refusal: result.refusal.map(|why| ProcessRefusal {
                    code: why.code,
                    why: why.why,
                    help: why.help,
                }),
            };
            results.into_iter().map(outcome).collect()
        }
        Err(why) => {
            let refusal = ProcessRefusal {
                code: "worker".to_owned(),
                why: format!("the process that should have done it has failed: {why}"),
                help: None,
            };
            pids.iter().map(|pid| Outcome { pid: *pid, refusal: Some(refusal.clone()) }).collect()
        }
    }
}

/// How a process has ended, from what `wait` would tell. What people and supervisors send is no fault of the program.
pub(super) fn end(status: i32) -> End {
    const TOLD: [Signal; 4] = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGKILL];
    let (signal, code) = (status & 0x7f, (status >> 8) & 0xff);
    let is_told = |signal: i32| TOLD.iter().any(|told| *told as i32 == signal);
    match (signal, code) {
        (0, 0) => End::Well,
        // Shells and some programs end so after a signal.
        (0, code) if is_told(code - 128) => End::Well,
        (0, code) => End::Crashed(format!("exit code {code}")),
        (signal, _) if is_told(signal) => End::Well,
        (signal, _) => {
            let name = Signal::try_from(signal).map_or("unknown", Signal::as_str);
            End::Crashed(format!("signal {signal} ({name})"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_faults_of_the_program_are_crashes() {
        for status in [0, 15, 9, 2, 143 << 8, 137 << 8] {
            assert_eq!(end(status), End::Well, "{status}");
        }
        assert_eq!(end(0x8b), End::Crashed("signal 11 (SIGSEGV)".to_owned()));
        assert_eq!(end(1 << 8), End::Crashed("exit code 1".to_owned()));
    }
}
