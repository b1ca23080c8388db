//! Decides what the programs are told about an activation, and keeps a patch whose rule is active.

use std::collections::BTreeSet;
use std::time::Duration;

use suture_activation::Request;
use suture_fleet_api::act::Terms;
use suture_rollout::{Decider, Desired, Observed, Progress, Readiness, Standing};

use super::arming::{Heard, Occasion, Round, library_terms};
use super::assignment::{HandOverState, Phase};
use super::messages::{Answers, Questions, Task};
use super::view::View;
use super::{Member, warning};
use crate::catalog::{Bundle, SwitchOn};
use crate::machine::Agent;
use crate::messages::Effect;
use crate::settings::{GroupSettings, Wanted};

const ASK_EVERY: Duration = Duration::from_secs(1);

impl<'a> View<'a> {
    /// The members on this node that take part in the activation.
    pub(super) fn programs(self) -> impl Iterator<Item = &'a GroupSettings> {
        let activation = self.assigned.arming.activation();
        self.agent.groups().iter().filter(move |group| {
            activation.is_some_and(|activation| {
                let can_be_asked = match activation.decided_by {
                    Decider::Group => group.activation.is_some(),
                    Decider::Server => group.preset.is_some(),
                };
                group.name == activation.group && can_be_asked
            })
        })
    }

    /// Why the node can't take part in the activation.
    pub(super) fn obstacle_to_arm(self) -> Option<String> {
        let activation = self.assigned.arming.activation()?;
        library_terms(activation, 0).err().or_else(|| {
            let group = activation.group.escape_debug();
            let (lack, other) = match activation.decided_by {
                Decider::Group => (
                    "an `activation` socket",
                    "the patch asks its agent for its point, so the plan needs decided_by = \"server\"",
                ),
                Decider::Server => {
                    ("a `preset`", "the server is to decide, but the patch doesn't ask for its point")
                }
            };
            let fits = |bundle: &Bundle| match bundle.switch_on {
                SwitchOn::Activation { decider, .. } => decider == activation.decided_by,
                SwitchOn::Stages => activation.decided_by.is_group(),
            };
            if !self.bundle().is_none_or(fits) {
                return Some(other.to_owned());
            }
            self.programs()
                .next()
                .is_none()
                .then(|| format!("the node's settings have no [[group]] `{group}` with {lack}"))
        })
    }

    /// Why the patch may only be dark.
    pub(super) fn obstacle_to_activation(self) -> Option<String> {
        let SwitchOn::Activation { refusal, .. } = &self.bundle()?.switch_on else { return None };
        refusal.clone().or_else(|| {
            let why = self.assigned.arming.point().err()?;
            Some(format!(
                "a patch of the class `replicated` is applied only for a signed activation point, but {why}"
            ))
        })
    }

    /// The assignment whose active rule, or whose promise to stop at a point, needs this patch: this one, or one that is based on it.
    pub(super) fn keeper(self) -> Option<Self> {
        let bundle = self.bundle().filter(|_| !self.is_vetoed())?;
        self.member.views(self.agent).find(|other| {
            (other.assigned.arming.is_active || other.promised().is_some())
                && other.bundle().is_some_and(|own| own.digest == bundle.digest || own.is_based_on(bundle))
                && !other.is_vetoed()
        })
    }

    /// Says why the patch can't be taken off.
    pub(super) fn why_kept(self) -> Option<String> {
        let keeper = self.keeper()?;
        let activation = keeper.assigned.arming.activation()?;
        if let Some(terms) = keeper.promised() {
            return Some(format!(
                "the patch stays on until {} is called off: without it, the member could pass that with the old rule",
                terms.point()
            ));
        }
        Some(format!(
            "the patch stays on: version {} of `{}` is active, and the member would stop without it. \
             The way is forward: roll out a new patch with a higher version",
            activation.version, activation.feature
        ))
    }

    /// The bundles that must not take the place of this one. Only a higher version of its feature may.
    pub(super) fn barred(self) -> BTreeSet<String> {
        let arming = &self.assigned.arming;
        if arming.activation().is_none() || !(arming.is_held() || arming.is_active && !self.is_vetoed()) {
            return BTreeSet::new();
        }
        let others = self.member.assignments.list.iter().filter(|other| other.is_live());
        let others: BTreeSet<_> = others.map(|other| other.files.bundle.clone()).collect();
        let mut barred = &others - &self.successors();
        barred.remove(&self.assigned.files.bundle);
        barred
    }

    /// The bundles that have a signed point for a higher version of its feature.
    pub(super) fn successors(self) -> BTreeSet<String> {
        let Some(own) = self.assigned.arming.activation() else { return BTreeSet::new() };
        let later = self.member.assignments.list.iter().filter(|other| {
            let next = other.arming.point().map(|point| &point.terms.activation);
            next.is_ok_and(|next| next.feature == own.feature && next.version > own.version)
        });
        later.map(|other| other.files.bundle.clone()).collect()
    }

    /// Why this patch may not replace the one that runs.
    pub(super) fn obstacle_to_replace(self) -> Option<String> {
        let other = self.member.views(self.agent).find(|other| {
            other.barred().contains(&self.assigned.files.bundle)
                && self.unprotected().any(|(bundle, known)| {
                    other.bundle().is_some_and(|other| bundle.excludes(other, &known.process))
                })
        })?;
        Some(format!(
            "it would replace the patch of the rollout `{}`, whose rule is armed or active; \
             build it on top of that patch",
            other.assigned.rollout
        ))
    }

    fn occasion(self) -> Occasion {
        match self.wanted() {
            Some(Wanted::Off | Wanted::Removed) => Occasion::Leaving,
            Some(Wanted::On) if self.is_quiet() && self.observed() == Observed::On => {
                Occasion::On(self.assigned.current.generation)
            }
            _ => Occasion::Other,
        }
    }

    /// The requests that the present state calls for, and the point that they arm.
    fn round(self) -> Option<(Round, Option<&'a Terms>)> {
        let arming = &self.assigned.arming;
        let activation =
            arming.activation().filter(|_| self.assigned.is_live() && self.programs().next().is_some())?;
        let at = |at| library_terms(activation, at).ok();
        let (any, occasion) = (at(0)?, self.occasion());
        if activation.decided_by == Decider::Server {
            return self.telling_round(occasion);
        }
        let offered = arming.offered.as_ref().filter(|offered| offered.activation == *activation);
        let call_off = offered.and_then(|offered| offered.point).filter(|point| is_off(point.progress));
        let progress = arming.signed.as_ref().and_then(|signed| signed.point).map(|point| point.progress);
        let readiness = arming.heard.as_ref().and_then(|heard| Some(heard.standing?.readiness));
        let point = arming.point().ok().filter(|point| {
            matches!(occasion, Occasion::On(_))
                && call_off.is_none()
                && readiness != Some(Readiness::Active)
                && !progress.is_some_and(is_off)
                && arming.called_off.as_ref() != Some(&point.terms)
        });
        let mut requests = Vec::new();
        let is_given_up =
            |open: &&Terms| occasion == Occasion::Leaving || point.is_some_and(|point| point.terms != **open);
        if let Some(open) = arming.open.as_ref().filter(is_given_up) {
            requests.extend(library_terms(&open.activation, open.at).map(Request::CallOff));
        }
        if let Some(point) = call_off {
            requests.push(Request::CallOff(at(point.at)?));
        } else if requests.is_empty() || point.is_some() {
            // The last standing is reported. A refusal has none.
            requests.push(Request::Status(any.feature, any.version, any.unit));
        }
        if let Some(point) = point {
            requests.push(Request::Arm(at(point.terms.at)?));
            if point.approval.is_ok() && progress.is_some_and(Progress::may_activate) {
                requests.push(Request::Commit(at(point.terms.at)?));
            }
        }
        requests.dedup();
        let round = Round { activation: activation.clone(), requests, occasion, processes: Vec::new() };
        Some((round, point.map(|point| &point.terms)))
    }

    /// Whether the patch may be taken off only after the next answers.
    pub(super) fn is_held(self) -> bool {
        self.assigned.arming.is_held() && self.round().is_some()
    }

    /// Whether the programs have answered since the patch is on, if there is an activation.
    pub(super) fn has_answered(self) -> bool {
        let occasion = Occasion::On(self.assigned.current.generation);
        self.round().is_none()
            || self.assigned.arming.heard.as_ref().is_some_and(|heard| heard.round.occasion == occasion)
    }

    /// The answers about the activation that the server has named.
    fn heard(self) -> Option<&'a Heard> {
        let offered = &self.assigned.arming.offered.as_ref()?.activation;
        self.assigned
            .arming
            .heard
            .as_ref()
            .filter(|heard| heard.round.activation == *offered && self.round().is_some())
    }

    pub(super) fn standing(self) -> Option<Standing> {
        self.heard()?.standing
    }

    /// Why the programs are not as far as the server's directive says.
    pub(super) fn arming_problem(self) -> Option<String> {
        let arming = &self.assigned.arming;
        let progress = arming.offered.as_ref()?.point.map(|point| point.progress);
        let unsigned = match progress.filter(|progress| !is_off(*progress)) {
            None => None,
            Some(Progress::Arming) => arming.objection.clone(),
            Some(_) => arming.objection.clone().or_else(|| arming.point().ok()?.approval.clone().err()),
        };
        unsigned.or_else(|| self.heard()?.problem.clone())
    }
}

pub(super) fn is_off(progress: Progress) -> bool {
    matches!(progress, Progress::CallingOff | Progress::CalledOff)
}

impl Member {
    /// Begins the rounds that are due: at once after a change, and otherwise every second.
    pub(super) fn ask_programs(&mut self, agent: &Agent, now: Duration, tasks: &mut Vec<Task>) {
        for at in 0..self.assignments.list.len() {
            let view = View { member: self, agent, assigned: &self.assignments.list[at] };
            let arming = &view.assigned.arming;
            if arming.asking.is_some() {
                continue;
            }
            let Some((round, point)) = view.round().filter(|_| self.has_surveyed) else {
                self.assignments.list[at].arming.next = None;
                continue;
            };
            let is_repeated = arming.heard.as_ref().is_some_and(|heard| heard.round == round);
            if is_repeated && arming.next.is_some_and(|next| next > now) {
                continue;
            }
            let bundle = view.assigned.files.bundle.clone();
            let task = if round.activation.decided_by == Decider::Server {
                Task::Tell(bundle, view.telling(&round))
            } else {
                let programs =
                    view.programs().filter_map(|group| Some((group.activation.clone()?, group.timeout)));
                Task::Ask(
                    bundle,
                    Questions { programs: programs.collect(), requests: round.requests.clone() },
                )
            };
            let point = point.filter(|_| !arming.is_active).cloned();
            let assigned = &mut self.assignments.list[at];
            if point.is_some() && point != assigned.arming.open {
                (assigned.arming.open, self.is_dirty) = (point, true);
            }
            // An earlier call-off says nothing about what follows.
            assigned.arming.heard.take_if(|heard| {
                heard.round.occasion == Occasion::Leaving && round.occasion != Occasion::Leaving
            });
            (assigned.arming.asking, assigned.arming.next) = (Some(round), None);
            tasks.push(task);
        }
    }

    pub(super) fn take_answers(&mut self, bundle: &str, answers: &Answers, now: Duration) {
        let Some(assigned) = self.assignments.get(bundle) else { return };
        let before = (assigned.arming.open.is_some(), assigned.arming.is_active);
        let was_on =
            assigned.arming.open.is_some() || assigned.is_ordered_on() || assigned.phase != Phase::Idle;
        if assigned.arming.hear(answers) && was_on {
            (assigned.arming.open, assigned.arming.is_active) = (None, true);
        }
        assigned.arming.next = Some(now + ASK_EVERY);
        if before != (assigned.arming.open.is_some(), assigned.arming.is_active) {
            self.is_dirty = true;
            self.verify_directives();
        }
    }

    /// Refuses whatever would take off a patch whose rule is active. A patch that was taken off just
    /// before its rule became active goes on again.
    pub(super) fn keep_active_patches(&mut self, agent: &mut Agent, tasks: &mut Vec<Task>) {
        for at in 0..self.assignments.list.len() {
            let view = View { member: self, agent, assigned: &self.assignments.list[at] };
            let (why, runs) = (view.why_kept(), view.runs());
            let assigned = &mut self.assignments.list[at];
            let Some(why) = why else {
                if let Some(desired) = assigned.refused {
                    assigned.want(desired);
                    self.is_dirty = true;
                }
                continue;
            };
            if agent.memory.overrule(&assigned.files.bundle) {
                tasks.push(Task::Local(Effect::Remember));
            }
            if assigned.desired.is_some_and(|desired| desired != Desired::On) {
                tasks.push(warning(format!("an order of `{}` is refused: {why}", assigned.rollout)));
                (assigned.refused, assigned.hand_over) =
                    (assigned.desired.replace(Desired::On), HandOverState::Done);
                self.is_dirty = true;
            }
            if assigned.phase == Phase::Returning && (runs || assigned.work.job.is_none()) {
                assigned.enter(Phase::Started);
                self.is_dirty = true;
            }
        }
    }
}
