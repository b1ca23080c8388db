//! Follows the state of a rollout, and times its stages.

use std::time::Duration;

use jiff::Timestamp;
use suture_fleet_api::record::RolloutRecord;
use suture_fleet_api::view::RolloutState;
use suture_rollout::{Event, Plan, Request, Signed};

use crate::report::model::StageRun;
use crate::report::words;

pub(super) struct Stages {
    pub(super) plan: Plan,
    /// From 0.
    pub(super) current: usize,
    /// The soak that the server has recorded for the current stage.
    pub(super) soaked: Duration,
    pub(super) runs: Vec<StageRun>,
    pub(super) started: Option<Timestamp>,
    pub(super) ended: Option<Timestamp>,
    state: RolloutState,
    is_paused: bool,
}

impl Stages {
    pub(super) fn new(plan: Plan) -> Self {
        let (state, soaked) = (RolloutState::Planned, Duration::ZERO);
        Self {
            plan,
            current: 0,
            soaked,
            runs: Vec::new(),
            started: None,
            ended: None,
            state,
            is_paused: false,
        }
    }

    pub(super) fn state(&self) -> RolloutState {
        if self.is_paused && self.state == RolloutState::Running { RolloutState::Paused } else { self.state }
    }

    /// Whether no further node can get the patch.
    pub(super) fn is_given_up(&self) -> bool {
        matches!(self.state, RolloutState::RolledBack | RolloutState::Aborted)
    }

    pub(super) fn add(&mut self, at: Timestamp, record: &RolloutRecord) {
        match record {
            // Another rollback is accepted then, and changes nothing.
            _ if self.state == RolloutState::RolledBack => {}
            RolloutRecord::Judged { gate, text } => self.judge(format!("gate {gate}: {text}")),
            RolloutRecord::Event(event) => self.follow(at, event),
            _ => {}
        }
    }

    fn follow(&mut self, at: Timestamp, event: &Event) {
        match event {
            Event::Accepted(signed) => self.accept(at, signed),
            Event::StageStarted(stage) => {
                self.end_run(at, if *stage > self.current { "passed" } else { "restarted" });
                self.begin_run(at, *stage);
            }
            Event::Soaked(time) => {
                self.soaked = *time;
                if let Some(run) = self.runs.last_mut() {
                    run.soak_began.get_or_insert(at);
                }
            }
            Event::GateFailed(gate, text) if self.state == RolloutState::Running => {
                self.judge(format!("gate {gate} failed: {text}"));
            }
            Event::RollbackStarted(stage) => {
                self.end_run(at, "rolled back");
                (self.state, self.current, self.ended) = (RolloutState::RollingBack, *stage, None);
            }
            Event::RollbackFinished if self.current == 0 => {
                self.end(at, RolloutState::RolledBack, "rolled back");
            }
            Event::RollbackFinished => self.begin_run(at, self.current),
            Event::Completed => self.end(at, RolloutState::Completed, "passed"),
            _ => {}
        }
    }

    fn accept(&mut self, at: Timestamp, signed: &Signed) {
        match &signed.request {
            Request::Pause | Request::RollBack(1..) => self.is_paused = true,
            Request::Resume => self.is_paused = false,
            Request::Promote(_) => self.end_run(at, &format!("promoted by {}", signed.by)),
            Request::Abort => self.end(at, RolloutState::Aborted, "aborted"),
            Request::Replace(plan) => self.plan.clone_from(plan),
            _ => {}
        }
    }

    fn judge(&mut self, verdict: String) {
        if let Some(run) = self.runs.last_mut() {
            run.verdicts.push(verdict);
        }
    }

    fn begin_run(&mut self, at: Timestamp, index: usize) {
        let Some(stage) = self.plan.stages.get(index) else { return };
        (self.state, self.current, self.soaked) = (RolloutState::Running, index, Duration::ZERO);
        self.started.get_or_insert(at);
        self.runs.push(StageRun {
            stage: index + 1,
            scope: words::scope(&stage.scope),
            planned_soak_ms: u64::try_from(self.plan.soak(index).as_millis()).unwrap_or(u64::MAX),
            began: at,
            soak_began: None,
            ended: None,
            outcome: "not ended".to_owned(),
            verdicts: Vec::new(),
        });
    }

    fn end_run(&mut self, at: Timestamp, outcome: &str) {
        if let Some(run) = self.runs.last_mut().filter(|run| run.ended.is_none()) {
            (run.ended, run.outcome) = (Some(at), outcome.to_owned());
        }
    }

    fn end(&mut self, at: Timestamp, state: RolloutState, outcome: &str) {
        self.end_run(at, outcome);
        (self.state, self.ended) = (state, Some(at));
    }
}
