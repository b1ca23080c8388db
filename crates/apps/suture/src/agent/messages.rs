//! Messages to the event loop, and their conversion to inputs of the step machine.

use std::sync::mpsc::Sender;

use serde::{Deserialize, Serialize};
use suture_agent::member::{DataResult, Event};
use suture_agent::{Bundle, Outcome, ProcessRefusal, Status};
use suture_fleet_api::node::MemoryAudit;
use suture_process::StopSignals;

use super::control::Query;
use super::exits::ProcessNews;
use super::link::{LinkStatus, News};
use super::worker::ProcessResult;

/// A message from another thread to the event loop.
pub(super) enum Message {
    /// A process event from the kernel.
    Process(ProcessNews),
    /// The kernel records from now on which processes are asked to stop.
    Signals(StopSignals),
    /// Process events are unavailable or have stopped, for this reason.
    NoEvents(String),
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
    /// News from the server.
    Link(News),
    Data {
        bundle: String,
        result: Result<DataResult, String>,
    },
    /// The answer to a task of the fleet's step machine.
    Member(Box<Event>),
    Audited(MemoryAudit),
    Query(Query, Sender<String>),
    Stop,
}

/// The status that `suture agent status` shows.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Running {
    #[serde(flatten)]
    pub(super) status: Status,
    /// Where bundles come from.
    pub(super) source: String,
    /// Whether the kernel reports new processes, so that a restarted program is patched at once.
    pub(super) told_by_kernel: bool,
    /// The processes that can't be examined. They may need a patch.
    pub(super) unexamined: Vec<i32>,
    /// Problems that keep the agent from working.
    pub(super) problems: Vec<String>,
    /// The link to the server of a fleet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) fleet: Option<LinkStatus>,
}

/// Converts a worker's results. A failed worker counts as a refusal for all `pids`.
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
                why: format!("the worker process failed: {why}"),
                help: None,
            };
            pids.iter().map(|pid| Outcome { pid: *pid, refusal: Some(refusal.clone()) }).collect()
        }
    }
}
