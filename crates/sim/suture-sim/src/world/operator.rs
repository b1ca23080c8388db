//! The people at the rollout. They do its routine, make mistakes, and clean up once the faults are over.

use suture_rollout::{Blocker, Input, Phase, Plan, Progress, Refusal, Request, Signed, Status};

use super::{End, World};
use crate::random::{Random, Stream};
use crate::scenario::{GATE, Millis, Mistake, SECOND, Scenario};
use crate::trace;
use crate::violation::Checked;

const COMMANDER: &str = "the commander";
const APPROVER: &str = "the approver";
const LOOK_EVERY: Millis = 3 * SECOND;
/// How long a gate may lack data, or a rollback may wait for a halted chain, before they step in.
const STEP_IN_AFTER: Millis = 20 * SECOND;
/// How long they try a rollout that can't complete.
const GIVE_UP_AFTER: Millis = 60 * SECOND;

pub(super) struct Operator {
    random: Random,
    /// How many points they have named. Each leaves more time than the last.
    points: u64,
    /// What the rollout last waited for, and since when.
    wait: (String, Millis),
}

impl Operator {
    pub(super) fn new(scenario: &Scenario) -> Self {
        Self { random: Random::new(scenario.seed, Stream::Operator), points: 0, wait: (String::new(), 0) }
    }
}

fn signed(by: &str, request: Request) -> Signed {
    Signed { by: by.to_owned(), reason: "simulated".to_owned(), request }
}

impl World<'_> {
    pub(super) fn ask(&mut self, by: &str, request: Request) -> Checked<Option<Refusal>> {
        self.step(Input::Request(signed(by, request)))
    }

    pub(super) fn make_mistake(&mut self, mistake: Mistake) -> Checked {
        let book = &self.invariants.book;
        let request = match mistake {
            Mistake::Pause => Request::Pause,
            Mistake::Hold => Request::Hold,
            Mistake::Resume => Request::Resume,
            Mistake::Promote => Request::Promote(book.stage),
            Mistake::Waive => Request::Waive(GATE.to_owned()),
            Mistake::Abort => Request::Abort,
            Mistake::RollBack(stage) => Request::RollBack(stage),
            Mistake::RollBackNow => Request::RollBackNow,
            Mistake::Skip(node) => Request::Skip(self.scenario.name(node)),
            Mistake::Replace(limit) => {
                let max_unavailable = limit * (1 + self.scenario.nodes() / 20);
                Request::Replace(
                    Plan { parent: Some(book.plan.digest()), max_unavailable, ..book.plan.clone() }.into(),
                )
            }
            Mistake::Arm(ahead) => Request::Arm(self.truth.position().saturating_add_signed(ahead)),
            Mistake::ApproveOwnPoint => Request::Activate(book.point.map_or(0, |point| point.at)),
            Mistake::CallOff => Request::CallOff,
        };
        if let Some(refusal) = self.ask(COMMANDER, request.clone())? {
            self.tell(|_| {
                format!("{}, and is refused: {refusal}", trace::request(&signed(COMMANDER, request)))
            });
        }
        Ok(())
    }

    /// Looks at the rollout now and then. Returns an end if nothing more will happen.
    pub(super) fn operate(&mut self) -> Checked<Option<End>> {
        let (now, scenario) = (self.truth.now, self.scenario);
        let Some(rollout) = &self.server.rollout else { return Ok(None) };
        let phase = rollout.state().phase();
        let has_waited = now > self.calm_from + GIVE_UP_AFTER;
        if phase == Phase::Planned {
            // Some start before the nodes have reported their groups.
            if now < scenario.timing.report_every + SECOND
                && (!scenario.is_attended() || self.operator.random.percent(80))
            {
                return Ok(None);
            }
            let refusal = self.ask(COMMANDER, Request::Start)?;
            if refusal.is_some() && scenario.is_attended() && self.is_calm() {
                self.retry_nodes(&[])?;
            }
            let is_final = !scenario.is_attended() || has_waited && !scenario.can_complete();
            return Ok(refusal.filter(|_| is_final).map(|refusal| End::Refused(refusal.to_string())));
        }
        let book = &self.invariants.book;
        if !scenario.is_attended() && book.is_stopped && book.is_going {
            return Ok(Some(End::Held));
        }
        // The status looks at every node, so a forecast asks only if it may have something to do.
        let has_routine = book.plan.stages[book.stage].needs_approval || book.plan.activation.is_some();
        if !now.is_multiple_of(LOOK_EVERY) || !scenario.is_attended() && !has_routine {
            return Ok(None);
        }
        let status = rollout.status();
        self.invariants.check_status(&self.truth, &status)?;
        self.note_wait(&status);
        self.do_routine(&status)?;
        if scenario.is_attended() && self.is_calm() {
            self.clean_up(phase, &status, has_waited)?;
        }
        Ok(None)
    }

    fn note_wait(&mut self, status: &Status) {
        // An alarm about a wait doesn't end that wait.
        let wait = match status.blockers.iter().find(|blocker| !matches!(blocker, Blocker::Alarm(_))) {
            // The counts of a gate change each second.
            Some(Blocker::Gate(gate, _)) => format!("gate {gate} has not passed"),
            Some(blocker) => blocker.to_string(),
            None => String::new(),
        };
        if wait != self.operator.wait.0 {
            self.trace
                .tell(self.truth.now, || (!wait.is_empty()).then(|| format!("the rollout waits: {wait}")));
            self.operator.wait = (wait, self.truth.now);
        }
    }

    fn do_routine(&mut self, status: &Status) -> Checked {
        let book = &self.invariants.book;
        if status.blockers == [Blocker::Approval] {
            return self.ask(COMMANDER, Request::Promote(status.stage)).map(drop);
        }
        let Some(activation) = &book.plan.activation else { return Ok(()) };
        if let Some(point) = book.point.filter(|point| point.progress == Progress::Arming) {
            // They try it early too, or the wrong one of them does. They rely on the refusal.
            let is_wrong = self.scenario.is_attended() && self.operator.random.percent(10);
            self.ask(if is_wrong { COMMANDER } else { APPROVER }, Request::Activate(point.at))?;
        } else if status.blockers.contains(&Blocker::NoPoint) {
            let for_each_node = self.operator.random.within(2..=6) * (self.operator.points + 1);
            let at =
                self.truth.position() + activation.wait + 8 + for_each_node * self.scenario.nodes() as u64;
            let is_accepted = self.ask(COMMANDER, Request::Arm(at))?.is_none();
            self.operator.points += u64::from(is_accepted);
        }
        Ok(())
    }

    fn retry_nodes(&mut self, blockers: &[Blocker]) -> Checked {
        let skipped = self.invariants.book.nodes.iter().enumerate().filter(|(_, entry)| entry.is_skipped);
        let mut nodes: Vec<_> = skipped.map(|(node, _)| self.scenario.name(node)).collect();
        for blocker in blockers {
            if let Blocker::Exhausted(node, _) = blocker {
                nodes.push(node.clone());
            }
        }
        nodes.into_iter().try_for_each(|node| self.ask(COMMANDER, Request::Retry(node)).map(drop))
    }

    /// Does what the status tells them to do. They give up only on a rollout that can't complete, and they
    /// hurry a rollback only if a group can never spare its nodes. So a stuck rollout stays stuck.
    fn clean_up(&mut self, phase: Phase, status: &Status, has_waited: bool) -> Checked {
        let (book, scenario) = (&self.invariants.book, self.scenario);
        let is_long = self.truth.now > self.operator.wait.1.max(self.calm_from) + STEP_IN_AFTER;
        let is_hopeless =
            has_waited && (!scenario.can_complete() || book.has_failed_gate) && !book.is_active();
        let is_halted = (0..scenario.groups.len()).any(|group| !self.truth.has_quorum(group));
        let is_far = |at| at > self.truth.position() + 10_000;
        let request = match status.blockers.first() {
            Some(Blocker::CallOff) if is_long && is_halted => Request::RollBackNow,
            Some(Blocker::Margin(..)) if is_long && scenario.has_heavy_member() => Request::RollBackNow,
            _ if book.is_taken_back => return Ok(()),
            _ if phase == Phase::Aborted || is_hopeless => Request::RollBack(0),
            _ if book.is_stopped || book.is_held => Request::Resume,
            _ if book
                .point
                .is_some_and(|point| is_far(point.at) && point.progress != Progress::CalledOff) =>
            {
                Request::CallOff
            }
            Some(Blocker::Gate(..)) if is_long && !book.is_waived => Request::Waive(GATE.to_owned()),
            Some(Blocker::Gate(..) | Blocker::EmptyStage) if is_long => Request::Promote(status.stage),
            Some(Blocker::Leader(..)) => {
                (0..scenario.groups.len()).for_each(|group| self.truth.elect(group));
                return self.retry_nodes(&status.blockers);
            }
            _ => return self.retry_nodes(&status.blockers),
        };
        self.ask(COMMANDER, request)?;
        self.retry_nodes(&status.blockers)
    }
}
