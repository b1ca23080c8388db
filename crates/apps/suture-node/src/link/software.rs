//! Has a worker list what the node's processes are made of, whenever their builds change.

use std::time::Duration;

use suture_fleet_api::software::Service;

use super::{Link, Shared};
use crate::worker::Request;
use crate::workers::Workers;

/// The list also has their use of memory, which changes by itself.
const EVERY: Duration = Duration::from_mins(10);
const TIMEOUT: Duration = Duration::from_mins(5);
const GAP: Duration = Duration::from_secs(2);
/// The server refuses a report of twice this size, and with it any news of harm.
const BYTES_MAX: usize = 1 << 20;

fn builds(shared: &Shared) -> Option<Vec<Vec<String>>> {
    // Before the first look at the processes, an empty list would say that nothing runs.
    let has_looked = !shared.outbox.processes.is_empty() || shared.software.is_some();
    (shared.outbox.lists_software && has_looked)
        .then(|| shared.outbox.processes.iter().map(|group| group.builds.clone()).collect())
}

pub(super) fn keep(link: &Link) {
    let mut listed = None;
    loop {
        let shared = link.wait(EVERY, |shared| builds(shared) != listed);
        listed = builds(&shared);
        let pids = shared.outbox.processes.iter().flat_map(|group| group.pids.clone()).collect();
        drop(shared);
        let found = listed.is_some().then(|| list(pids)).transpose();
        link.problem(
            "software",
            found.as_ref().err().map(|why| format!("the software can't be listed: {why}")),
        );
        if let Ok(software) = found {
            link.change(|shared| {
                shared.is_report_due |= shared.software != software;
                shared.software = software;
            });
        }
        std::thread::sleep(GAP);
    }
}

fn list(pids: Vec<i32>) -> Result<Vec<Service>, String> {
    let mut answer = Ok(Vec::new());
    let job = Workers::default().begin(&Request::Software(pids)).map_err(|error| error.to_string())?;
    job.answer(TIMEOUT, |given| answer = given);
    let fits = serde_json::to_vec(&answer).is_ok_and(|json| json.len() <= BYTES_MAX);
    if fits { answer } else { Err("it takes more than 1 MiB; name fewer processes in [[patch]]".to_owned()) }
}
