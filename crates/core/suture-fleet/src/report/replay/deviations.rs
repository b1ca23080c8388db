//! Finds what differed from the plan.

use std::collections::BTreeMap;

use jiff::Timestamp;
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_rollout::{Action, Event, Plan, Request, Signed};

use super::nodes::Nodes;
use super::stages::Stages;
use crate::report::model::{Deviation, between};
use crate::report::words;

#[derive(Default)]
pub(super) struct Deviations {
    pub(super) found: Vec<Deviation>,
    /// The same thing on many nodes is one deviation. This has its index by its text.
    of_nodes: BTreeMap<String, usize>,
    stopped_since: Option<Timestamp>,
}

impl Deviations {
    /// `stages` and `nodes` are as they were before the record.
    pub(super) fn add(&mut self, at: Timestamp, record: &Record, stages: &Stages, nodes: &Nodes) {
        let text = match record {
            Record::Led { server, .. } => {
                Some(format!("the server restarted or failed over, and {server} continued"))
            }
            Record::EntriesLost(..) => {
                Some("the database lost entries, so this report may lack events".to_owned())
            }
            Record::Rollout(_, RolloutRecord::Event(event)) => {
                if let Some((node, text)) = of_node(event, stages, nodes) {
                    return self.add_node(at, node, text);
                }
                if stops(event) {
                    self.stopped_since.get_or_insert(at);
                }
                match event {
                    Event::Accepted(signed) => self.of_request(at, signed, stages),
                    Event::Raised(.., text) => Some(text.clone()),
                    Event::GatesWaived(_) | Event::RollbackStarted(_) => record.text(),
                    _ => None,
                }
            }
            _ => None,
        };
        self.found.extend(text.map(|text| Deviation { at, text, nodes: Vec::new() }));
    }

    fn add_node(&mut self, at: Timestamp, node: &str, text: String) {
        let index = *self.of_nodes.entry(text.clone()).or_insert_with(|| {
            self.found.push(Deviation { at, text, nodes: Vec::new() });
            self.found.len() - 1
        });
        self.found[index].nodes.push(node.to_owned());
    }

    fn of_request(&mut self, at: Timestamp, signed: &Signed, stages: &Stages) -> Option<String> {
        let what = match &signed.request {
            Request::Pause => "paused the rollout".to_owned(),
            Request::Hold => "held the rollout".to_owned(),
            Request::Abort => "aborted the rollout".to_owned(),
            Request::Waive(gate) => format!("waived gate {gate}"),
            Request::Rescue(nodes) => {
                let nodes: Vec<_> = nodes.iter().map(String::as_str).collect();
                format!("sent the patch as a rescue to {}", nodes.join(", "))
            }
            Request::Resume => {
                format!(
                    "resumed the rollout after {}",
                    words::milliseconds(between(self.stopped_since.take()?, at))
                )
            }
            Request::Promote(_) => {
                let run = stages
                    .runs
                    .last()
                    .filter(|run| stages.soaked.as_millis() < run.planned_soak_ms.into())?;
                let [took, planned] =
                    [between(run.soak_began?, at), run.planned_soak_ms].map(words::milliseconds);
                format!("ended the soak of stage {} early, after {took} of {planned}", run.stage)
            }
            Request::Replace(plan) => format!("replaced the plan{}", changes(&stages.plan, plan)),
            _ => return None,
        };
        Some(format!("{} {what}", signed.by))
    }
}

/// Whether only a `resume` ends what this begins.
fn stops(event: &Event) -> bool {
    match event {
        Event::Accepted(signed) => {
            matches!(signed.request, Request::Pause | Request::Hold | Request::RollBack(1..))
        }
        _ => matches!(event, Event::Raised(_, Action::Hold, _)),
    }
}

fn of_node<'e>(event: &'e Event, stages: &Stages, nodes: &Nodes) -> Option<(&'e str, String)> {
    let is_under_way = stages.started.is_some() && !stages.is_given_up();
    Some(match event {
        Event::AttemptFailed(node, why) => (node, format!("an attempt failed: {why}")),
        Event::Accepted(Signed { by, reason, request: Request::Skip(node) }) => {
            (node, format!("skipped by {by}: {reason}"))
        }
        Event::Accepted(Signed { by, request: Request::Retry(node), .. }) => {
            (node, format!("tried again by {by}"))
        }
        Event::Replaced(node) if is_under_way => (node, "joined again, and started afresh".to_owned()),
        Event::Retired(node) if is_under_way && nodes.has(node) => {
            (node, "retired after the start".to_owned())
        }
        Event::Joined(node) if is_under_way => match (nodes.has(&node.name), node.has(&stages.plan.labels)) {
            (false, true) => (&node.name, "joined after the start".to_owned()),
            (true, false) => (&node.name, "lost the labels of the plan".to_owned()),
            _ => return None,
        },
        _ => return None,
    })
}

/// Names the parts that differ. The thresholds of gates are not in a [`Plan`], so there may be more.
fn changes(old: &Plan, new: &Plan) -> String {
    let limits = |plan: &Plan| {
        (plan.max_unavailable, plan.attempts, plan.attempt_timeout, plan.fresh_for, plan.missing_data)
    };
    let parts = [
        ("stages", old.stages != new.stages || old.emergency_soak != new.emergency_soak),
        ("gates", old.gates != new.gates),
        ("windows", old.windows != new.windows),
        ("deadline", old.deadline != new.deadline),
        ("limits", limits(old) != limits(new) || old.group_limits != new.group_limits),
    ];
    let changed: Vec<_> = parts.into_iter().filter_map(|(part, differs)| differs.then_some(part)).collect();
    if changed.is_empty() {
        String::new()
    } else {
        format!("; the changes include its {}", changed.join(", "))
    }
}
