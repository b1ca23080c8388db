//! Checks and carries out the requests of operators.

use super::Rollout;
use crate::activation::Progress;
use crate::event::{Alarm, Event};
use crate::input::{Refusal, Request, Signed, require};
use crate::plan::Plan;
use crate::state::Phase;
use crate::status::Blocker;

impl Rollout {
    pub(super) fn take_request(&mut self, signed: Signed) -> Result<(), Refusal> {
        self.check_request(&signed)?;
        let harmed = self.state.alarms.keys().filter_map(|alarm| match alarm {
            Alarm::Harm(node) => Some(node.clone()),
            _ => None,
        });
        let harmed = harmed.collect();
        self.record(Event::Accepted(signed.clone()));
        match signed.request {
            Request::Start => self.record(Event::StageStarted(0)),
            Request::Resume => self.acknowledge(harmed),
            Request::Promote(_) => {
                let waived: Vec<String> = self.unpassed_gates().map(|(gate, _)| gate.clone()).collect();
                self.pass_stage();
                if !waived.is_empty() {
                    self.record(Event::GatesWaived(waived.into_iter().collect()));
                }
            }
            Request::Abort => {
                self.call_off();
                self.take_back(|member| member.in_flight);
            }
            Request::Arm(at) => self.set_point(at, Progress::Arming),
            Request::Activate(at) => self.set_point(at, Progress::Committed),
            Request::CallOff => self.call_off(),
            Request::RollBackNow => self.roll_back(0),
            Request::RollBack(from) => self.roll_back(from),
            Request::Skip(node) if !self.state.is_active() => {
                self.take_back(|member| member.node.name == node);
            }
            Request::Replace(_) if self.state.phase.is_in_stage() => {
                self.record(Event::StageStarted(self.state.stage));
            }
            Request::Pause
            | Request::Hold
            | Request::Waive(_)
            | Request::Skip(_)
            | Request::Retry(_)
            | Request::Rescue(_)
            | Request::Replace(_) => {}
        }
        Ok(())
    }

    fn check_request(&self, signed: &Signed) -> Result<(), Refusal> {
        const OVER: &str = "the rollout has ended or is rolling back; look at its status";
        let (phase, stage) = (self.state.phase, self.state.stage);
        let is_open = phase == Phase::Planned || phase.patches_nodes();
        match &signed.request {
            Request::Start => {
                require(phase == Phase::Planned, "the rollout has been started or ended already")?;
                self.check_canary(&self.state.plan)?;
                self.check_groups()
            }
            Request::Pause | Request::Resume => require(is_open, OVER),
            Request::Hold | Request::Abort => require(is_open && phase != Phase::Completed, OVER),
            Request::Promote(promoted) => self.check_promotion(*promoted),
            Request::Waive(gate) if !self.state.plan.gates.contains_key(gate) => {
                Err(Refusal::UnknownGate(gate.clone()))
            }
            Request::Waive(gate) => {
                require(phase.is_in_stage(), "no stage is running; look at the status")?;
                require(!self.has_failed(gate), "the gate has failed; wait for a pass, or replace the plan")
            }
            Request::Arm(at) => self.check_arm(*at),
            Request::Activate(at) => self.check_activate(&signed.by, *at),
            Request::CallOff => self.check_call_off(),
            Request::RollBack(0) | Request::RollBackNow => self.check_way_back(),
            Request::RollBack(from) => {
                self.check_way_back()?;
                require(phase != Phase::Aborted, "the rollout was aborted; roll back all stages")?;
                require(*from <= stage, "that stage has not begun or is rolled back; name an earlier one")
            }
            Request::Skip(_) | Request::Rescue(_) if signed.reason.trim().is_empty() => {
                Err(Refusal::NoReason)
            }
            Request::Skip(node) | Request::Retry(node) => self.check_node(node),
            Request::Rescue(nodes) => {
                require(is_open, OVER)?;
                nodes.iter().try_for_each(|node| self.check_node(node))
            }
            Request::Replace(plan) => {
                require(is_open, OVER)?;
                plan.check_child_of(&self.state.plan, self.state.passed_stages())?;
                plan.check_windows(&self.zones)?;
                require(
                    !self.state.may_activate() || self.state.is_active(),
                    "an activation is under way; call it off first",
                )?;
                if phase != Phase::Planned {
                    self.with_plan(plan).check_groups()?;
                }
                if phase.is_in_stage() && stage == 0 { self.check_canary(plan) } else { Ok(()) }
            }
        }
    }

    fn check_node(&self, node: &str) -> Result<(), Refusal> {
        if self.state.covers(self.member(node)?) {
            Ok(())
        } else {
            Err(Refusal::UnknownNode(node.to_owned()))
        }
    }

    fn with_plan(&self, plan: &Plan) -> Self {
        let mut trial = self.clone();
        trial.state.set_plan(plan);
        trial.census.take();
        trial
    }

    fn check_groups(&self) -> Result<(), Refusal> {
        self.review(None).refusals.into_iter().next().map_or(Ok(()), |why| Err(Refusal::Unsafe(why)))
    }

    pub(super) fn check_canary(&self, plan: &Plan) -> Result<(), Refusal> {
        let scope = &plan.stages[0].scope;
        let size = scope.size(self.state.targets().filter(|member| scope.admits(&member.node)).count());
        require(size > 0, "no node fits the first stage; check the labels and names in the plan")?;
        require(
            size == 1 || size < self.state.targets().count(),
            "the first stage has all nodes; make it smaller",
        )
    }

    fn check_promotion(&self, stage: usize) -> Result<(), Refusal> {
        require(stage == self.state.stage, "the rollout is in another stage; look at its status")?;
        let is_soaking = matches!(self.state.phase, Phase::Soaking(_)) && self.is_stage_full();
        require(is_soaking, "the stage isn't soaking; wait until all of its nodes have the patch")?;
        let stands = |blocker: &Blocker| match blocker {
            Blocker::Approval | Blocker::EmptyStage => false,
            Blocker::Gate(gate, _) => self.has_failed(gate),
            _ => true,
        };
        self.before_next_stage()
            .into_iter()
            .find(stands)
            .map_or(Ok(()), |blocker| Err(Refusal::Blocked(blocker.to_string())))
    }
}
