//! A full update on this node. A worker installs, restarts, and waits until the service is up.
//!
//! ```text
//!  idle: prepare ─ on ─► started: hand over, install ─ off, or it fails ─► returning: hand over, take back
//! ```
//!
//! A service restarts only while an order is open, because only then the server counts its node as away.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_rollout::{Desired, Observed};

use super::assignment::{AssignmentState, HandOverState, Phase, Rescue};
use super::messages::{Service, Task, UpdateJob, UpdateResult, UpdateStep};
use super::progress::Step;
use super::view::View;
use super::{Member, warning};
use crate::catalog::Verdict;
use crate::machine::{Agent, Direction, Harm};
use crate::messages::{End, Input};
use crate::settings::PatchRule;

/// What a restart of the agent keeps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct UpdateState {
    /// The rules whose services get the update. No process tells that while they are down.
    pub(super) scopes: Vec<String>,
    /// Why the present order has failed.
    pub(super) failure: Option<String>,
}

/// What it forgets.
#[derive(Debug, Clone, Default)]
pub(super) struct Restarts {
    /// The job that runs.
    pub(super) job: Option<UpdateJob>,
    /// The services for which both versions are ready.
    prepared: Vec<Service>,
    /// Whether the job of this phase has succeeded.
    pub(super) has_arrived: bool,
}

impl Service {
    /// The service of a rule that says how it is updated.
    pub fn of(rule: &PatchRule) -> Option<Self> {
        let PatchRule { names, units, update, checks, startup, rescue, .. } = rule.clone();
        Some(Self { names, units, update: update?, checks, startup, is_rescue: rescue })
    }
}

impl AssignmentState {
    fn is_restarting(&self) -> bool {
        self.work.restarts.job.as_ref().is_some_and(|job| job.step != UpdateStep::Prepare)
    }
}

impl View<'_> {
    /// The rules whose services run the old version, or did when the order began.
    pub(super) fn scopes(self) -> Vec<String> {
        if self.assigned.phase != Phase::Idle {
            return self.assigned.update.scopes.clone();
        }
        let rules = self.unprotected().filter_map(|(bundle, known)| self.agent.rule(bundle, known));
        let mut scopes: Vec<_> = rules.map(PatchRule::scope).collect();
        scopes.sort();
        scopes.dedup();
        scopes
    }

    /// Uses today's settings, so that a wrong command can be corrected.
    fn services(self) -> Result<Vec<Service>, String> {
        let service = |scope: String| {
            let mut rules = self.agent.settings.iter().flat_map(|settings| &settings.patches);
            let rule = rules.find(|rule| {
                rule.scope() == scope && self.bundle().is_some_and(|own| rule.names_bundle(own))
            });
            let service = rule.and_then(Service::of).ok_or_else(|| {
                format!("the node's settings have no [patch.update] in the [[patch]] with {scope}")
            })?;
            Ok(Service { is_rescue: service.is_rescue || self.assigned.rescue != Rescue::No, ..service })
        };
        self.scopes().into_iter().map(service).collect()
    }

    fn is_unprepared(self) -> bool {
        self.services()
            .is_ok_and(|services| !services.is_empty() && services != self.assigned.work.restarts.prepared)
    }

    /// The job that has to succeed before the assignment goes on as for a live patch.
    pub(super) fn due_update_step(self) -> Option<UpdateStep> {
        let assigned = self.assigned;
        let bundle = self.bundle().filter(|bundle| bundle.method.is_update())?;
        match assigned.phase {
            Phase::Idle => {
                let is_allowed =
                    assigned.is_listed && bundle.verdict == Verdict::Allowed && self.unfetched().is_none();
                (is_allowed && self.is_unprepared()).then_some(UpdateStep::Prepare)
            }
            _ if assigned.work.restarts.has_arrived => None,
            Phase::Started => {
                (assigned.is_ordered_on() && !assigned.is_finished()).then_some(UpdateStep::Install)
            }
            Phase::Returning => Some(UpdateStep::TakeBack),
        }
    }

    /// The job for a step, once nothing has to come before it. A failed hand-over doesn't stop the way back.
    pub(super) fn update_job(self, step: UpdateStep) -> Option<Step> {
        let AssignmentState { hand_over, work, .. } = self.assigned;
        let may_begin = match step {
            UpdateStep::Prepare => true,
            UpdateStep::Install => *hand_over == HandOverState::Done && !work.awaits_store,
            UpdateStep::TakeBack => *hand_over != HandOverState::Due,
        };
        may_begin.then(|| Step::Update(self.services().map(|services| UpdateJob { step, services })))
    }

    /// Why the update can't begin.
    pub(super) fn obstacle_to_update(self) -> Option<String> {
        let preparing = || {
            self.assigned
                .work
                .error
                .clone()
                .unwrap_or_else(|| "the update and its rollback are being prepared".to_owned())
        };
        let unready = self.assigned.update.failure.clone().or_else(|| self.services().err());
        unready.or_else(|| self.is_unprepared().then(preparing)).or_else(|| self.member.unstored.clone())
    }

    /// Whether the work on the order is over. The way back is never given up.
    pub(super) fn is_update_done(self) -> bool {
        let AssignmentState { phase, work, update, .. } = self.assigned;
        match (self.assigned.is_ordered_on(), phase) {
            (false, phase) => *phase != Phase::Returning,
            (true, _) if update.failure.is_some() => true,
            (true, Phase::Idle) if self.due_update_step().is_some() && work.error.is_none() => false,
            (true, Phase::Idle) => self.unfetched().is_none() && self.obstacle().or(self.failure()).is_some(),
            (true, Phase::Started) => {
                work.restarts.has_arrived || work.job.is_none() && self.failure().is_some()
            }
            (true, Phase::Returning) => false,
        }
    }

    /// Only the worker's word, and then the processes, make it on.
    pub(super) fn observed_update(self) -> Observed {
        let AssignmentState { phase, work, update, .. } = self.assigned;
        let is_settled =
            (work.restarts.has_arrived || self.assigned.is_finished()) && update.failure.is_none();
        match phase {
            Phase::Idle => Observed::Removed,
            Phase::Started if is_settled && self.processes() > 0 && self.unprotected().next().is_none() => {
                Observed::On
            }
            Phase::Started | Phase::Returning => Observed::Partial,
        }
    }

    /// The agent only watches the new version: its checks run, and its crashes are harm.
    pub(super) fn update_direction(self) -> Option<Direction> {
        let is_watched = self.assigned.phase == Phase::Started
            && self.assigned.desired == Some(Desired::On)
            && self.due_update_step().is_none();
        is_watched.then(Direction::watch)
    }

    /// Whether a process runs the version that the order replaces.
    pub(super) fn will_restart(self) -> bool {
        if self.assigned.is_ordered_on() { self.unprotected().next().is_some() } else { self.runs() }
    }
}

impl Member {
    /// How many restarts the node has begun on order, and whether one is under way. What is measured
    /// across one is no evidence.
    pub fn ordered_restarts(&self) -> (u64, bool) {
        (self.restarts, self.assignments.list.iter().any(AssignmentState::is_restarting))
    }

    pub(super) fn begin_update(&mut self, at: usize, job: UpdateJob, now: Duration, tasks: &mut Vec<Task>) {
        let assigned = &mut self.assignments.list[at];
        (assigned.work.job, assigned.work.restarts.job) =
            (Some((now, assigned.current.generation)), Some(job.clone()));
        if assigned.is_restarting() {
            self.restarts += 1;
            self.groups.outdate();
        }
        tasks.push(Task::Update(assigned.files.bundle.clone(), job));
    }

    /// However a process ends in an ordered restart, and whatever its checks say then, no patch is to blame.
    pub(super) fn excuse_restart(&self, agent: &mut Agent, input: Input, now: Duration) -> Input {
        let restarting = self.views(agent).filter(|view| view.assigned.is_restarting());
        let pids: Vec<i32> =
            restarting.flat_map(View::concerned).map(|(_, known)| known.process.pid).collect();
        for pid in &pids {
            agent.interrupt(*pid, now);
        }
        match input {
            Input::Ended { pid, .. } if pids.contains(&pid) => Input::Ended { pid, end: End::Well },
            Input::ChildEnded(child) if pids.contains(&child.parent) => Input::Tick,
            other => other,
        }
    }

    pub(super) fn take_update(
        &mut self,
        agent: &mut Agent,
        bundle: &str,
        result: UpdateResult,
        now: Duration,
        tasks: &mut Vec<Task>,
    ) {
        let Some(assigned) = self.assignments.get(bundle) else { return };
        let Some(UpdateJob { step, services }) = assigned.work.restarts.job.take() else { return };
        assigned.work.job = None;
        if step != UpdateStep::Prepare {
            self.groups.outdate();
            self.is_dirty = true;
        }
        let mut harm = |why: &str| {
            agent.harms.push(Harm { digest: bundle.to_owned(), why: why.to_owned(), is_new: true });
        };
        if let (UpdateStep::Install, UpdateResult::Down(why)) = (step, &result) {
            harm(why);
        }
        match (step, assigned.phase, result) {
            (UpdateStep::Prepare, _, UpdateResult::Done(_)) => {
                (assigned.work.restarts.prepared, assigned.work.error) = (services, None);
            }
            (UpdateStep::Install, Phase::Started, UpdateResult::Done(notes))
            | (UpdateStep::TakeBack, Phase::Returning, UpdateResult::Done(notes)) => {
                (assigned.work.restarts.has_arrived, assigned.work.error) = (true, None);
                for note in notes {
                    assigned.note(note);
                }
            }
            (UpdateStep::Install, Phase::Started, UpdateResult::Failed(why) | UpdateResult::Down(why)) => {
                tasks.push(warning(format!("the update of `{}` has failed: {why}", assigned.rollout)));
                assigned.enter(Phase::Returning);
                (assigned.update.failure, assigned.work.restarts.prepared) = (Some(why), Vec::new());
            }
            (UpdateStep::TakeBack, _, UpdateResult::Kept) => {
                if assigned.harm.is_none()
                    && !agent
                        .processes
                        .values()
                        .any(|known| assigned.described.iter().any(|own| own.runs_in(&known.process)))
                {
                    harm("the update has begun, doesn't run, and may have migrated data");
                }
                assigned.enter(Phase::Started);
                assigned.work.restarts.has_arrived = true;
            }
            (
                UpdateStep::Prepare | UpdateStep::TakeBack,
                _,
                UpdateResult::Failed(why) | UpdateResult::Down(why),
            ) => assigned.fail_job(why, now, tasks),
            // Another order has come meanwhile.
            _ => {}
        }
    }
}
