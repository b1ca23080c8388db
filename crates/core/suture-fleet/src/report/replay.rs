//! Reads the records of a log in order, and collects those of one rollout into a report.

mod deviations;
mod nodes;
mod stages;

use jiff::Timestamp;
use suture_fleet_api::act::Command;
use suture_fleet_api::record::{Record, RolloutRecord, SERVER};
use suture_fleet_api::view::{LogLine, RolloutState};
use suture_rollout::{Action, Event, Request};

use crate::report::model::{Decision, Prevention, Report, between};
use deviations::Deviations;
use nodes::Nodes;
use stages::Stages;

/// A record with its place in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Logged {
    /// The index of its entry.
    pub index: u64,
    /// The time of its entry.
    pub at: Timestamp,
    /// What happened.
    pub record: Record,
}

/// The report on the rollout `name`, or `None` if the log doesn't have it.
pub fn report(name: &str, log: &[Logged], verified: bool) -> Option<Report> {
    let plan = log.iter().find_map(|logged| match &logged.record {
        Record::Rollout(of, RolloutRecord::Created(plan)) if of == name => Some(plan),
        _ => None,
    })?;
    let mut replay = Replay {
        title: String::new(),
        stages: Stages::new((**plan).clone()),
        nodes: Nodes::new(plan),
        deviations: Deviations::default(),
        decisions: Vec::new(),
        prevented: Vec::new(),
        open_rollbacks: Vec::new(),
        timeline: Vec::new(),
    };
    let mut now = Timestamp::MIN;
    for logged in log {
        // A log that wasn't verified may go back in time.
        now = now.max(logged.at);
        if replay.concerns(name, &logged.record) {
            replay.add(logged.index, now, &logged.record);
        }
    }
    Some(replay.finish(name, now, verified))
}

struct Replay {
    title: String,
    stages: Stages,
    nodes: Nodes,
    deviations: Deviations,
    decisions: Vec<Decision>,
    prevented: Vec<Prevention>,
    /// Indices into `prevented`.
    open_rollbacks: Vec<usize>,
    timeline: Vec<LogLine>,
}

impl Replay {
    /// Besides its own records, a rollout gets those about its bundle, and about its nodes and server while it runs.
    fn concerns(&self, name: &str, record: &Record) -> bool {
        let is_running = self.stages.started.is_some() && self.stages.ended.is_none();
        let is_member = |node: &str| is_running && self.nodes.has(node);
        match record {
            _ if record.rollout().is_some() => record.rollout() == Some(name),
            Record::Uploaded { bundle, .. } => {
                *bundle == self.stages.plan.bundle && self.stages.ended.is_none()
            }
            Record::Led { .. } | Record::EntriesLost(..) => is_running,
            Record::Draining { node, .. } | Record::Restored(node) | Record::Audited { node, .. } => {
                is_member(node)
            }
            Record::Acted { act, .. } => match &act.command {
                Command::Revoke(node) | Command::Retire(node) => is_member(node),
                Command::Label(node) => is_member(&node.name),
                _ => false,
            },
            _ => false,
        }
    }

    fn add(&mut self, index: u64, at: Timestamp, record: &Record) {
        if let Some(line) = record.line(index, at) {
            self.decisions.extend(decision(record, &line));
            self.timeline.push(line);
        }
        self.deviations.add(at, record, &self.stages, &self.nodes);
        match record {
            Record::Uploaded { title, .. } => self.title.clone_from(title),
            Record::Rollout(_, record) => {
                if let RolloutRecord::Event(event) = record {
                    self.note_prevention(at, event);
                }
                self.nodes.add(at, record, &self.stages);
                self.stages.add(at, record);
            }
            _ => {}
        }
    }

    fn note_prevention(&mut self, at: Timestamp, event: &Event) {
        match event {
            Event::RollbackFinished => {
                for index in self.open_rollbacks.drain(..) {
                    self.prevented[index].rollback_ms = Some(between(self.prevented[index].at, at));
                }
                return;
            }
            Event::RollbackStarted(_) if self.stages.state() != RolloutState::RolledBack => {
                self.open_rollbacks.push(self.prevented.len());
            }
            Event::Raised(_, Action::Hold, _) => {}
            Event::Accepted(signed) if signed.request == Request::Abort => {}
            _ => return,
        }
        let (touched, spared) = self.nodes.touched_and_spared();
        let cause = self.decisions.last().map_or_default(|decision| decision.line.text.clone());
        let noticed_after_ms = self.nodes.first_order.map(|first| between(first, at));
        self.prevented.push(Prevention { at, cause, touched, spared, noticed_after_ms, rollback_ms: None });
    }

    fn finish(self, name: &str, end_of_log: Timestamp, verified: bool) -> Report {
        let Self { title, stages, mut nodes, deviations, decisions, prevented, timeline, .. } = self;
        let until = stages.ended.map_or(end_of_log, |ended| ended.max(nodes.last_change));
        Report {
            name: name.to_owned(),
            title,
            method: stages.plan.method,
            plan: stages.plan.digest(),
            state: stages.state(),
            bundle: stages.plan.bundle,
            started: stages.started,
            ended: stages.ended,
            until,
            verified,
            time_to_protect: [50, 90, 100].map(|percent| nodes.protection(percent)),
            stages: stages.runs,
            decisions,
            deviations: deviations.found,
            prevented,
            refused: timeline.iter().filter(|line| line.kind == "operator.refused").cloned().collect(),
            progress: std::mem::take(&mut nodes.progress),
            nodes: nodes.finish(stages.started, until),
            timeline,
        }
    }
}

fn decision(record: &Record, line: &LogLine) -> Option<Decision> {
    let (by, key) = match record {
        Record::Acted { by, act, .. } => {
            (by.as_str(), act.signature.as_ref().map(|signed| signed.key.clone()))
        }
        Record::Rollout(_, RolloutRecord::Event(event)) => match event {
            Event::Raised(_, Action::Hold | Action::RollBack, _) => (SERVER, None),
            Event::Accepted(signed) if signed.by == SERVER => (SERVER, None),
            _ => return None,
        },
        _ => return None,
    };
    Some(Decision { by: by.to_owned(), key, line: line.clone() })
}
