//! Messages to the event loop, and their conversion to inputs of the step machine.

use std::collections::BTreeMap;
use std::sync::mpsc::Sender;

use serde::{Deserialize, Serialize};
use suture_agent::member::Event;
use suture_agent::{Bundle, Outcome, Refusal, Status};
use suture_fleet_api::node::MemoryAudit;
use suture_host::processes::StopSignals;

use crate::exits::ProcessNews;
use crate::link::{LinkStatus, News};
use crate::recognition::Recognised;

/// A message from another thread to the event loop.
pub(crate) enum Message {
    /// A process event from the kernel.
    Process(ProcessNews),
    /// The kernel records from now on which processes are asked to stop.
    Signals(StopSignals),
    /// Process events are unavailable or have stopped, for this reason.
    NoEvents(String),
    /// A JVM has loaded a vulnerable class, or none has any more.
    Alarm(Option<String>),
    Cataloged(Result<Vec<Bundle>, String>),
    Fetched(Result<(), String>),
    /// News from the server.
    Link(News),
    /// For the keeper with this id, unless its instance has ended.
    Keeper(u64, Answer),
    Instances(InstanceNews),
    Query(Query, Sender<String>),
    Stop,
}

/// The result of a keeper's task.
pub(crate) enum Answer {
    Operated {
        order: u64,
        results: Result<Vec<Outcome>, String>,
        pids: Vec<i32>,
    },
    Checked {
        bundle: String,
        check: usize,
        answer: Result<(), String>,
    },
    /// For the fleet's step machine.
    Member(Box<Event>),
    Audited(MemoryAudit),
}

/// News about the pods of a namespace, or about the instance of the keeper with this id.
pub(crate) enum InstanceNews {
    Pods(String, suture_kube::Change),
    Recognised(u64, Recognised),
    /// Its container has failed in this way.
    Failed(u64, String),
}

/// A request from a client.
pub(crate) enum Query {
    Status,
    Retry(String),
}

/// The status that `suture agent status` shows.
#[derive(Debug, Serialize, Deserialize)]
pub struct Running {
    /// Its bundles.
    #[serde(flatten)]
    pub status: Status,
    /// Where bundles come from.
    pub source: String,
    /// Whether the kernel reports new processes, so that a restarted program is patched at once.
    pub told_by_kernel: bool,
    /// The processes that can't be examined. They may need a patch.
    pub unexamined: Vec<i32>,
    /// Problems that keep the agent from working.
    pub problems: Vec<String>,
    /// The link to the server of a fleet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<LinkStatus>,
    /// The processes of each instance.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub instances: BTreeMap<String, Vec<i32>>,
}

/// The outcomes of a worker. A failed worker counts as a refusal for all `pids`.
pub(crate) fn outcomes(results: Result<Vec<Outcome>, String>, pids: &[i32]) -> Vec<Outcome> {
    results.unwrap_or_else(|why| {
        let refusal = Refusal {
            code: "worker".to_owned(),
            why: format!("the worker process failed: {why}"),
            help: None,
        };
        pids.iter().map(|pid| Outcome::new(*pid, Some(refusal.clone()))).collect()
    })
}
