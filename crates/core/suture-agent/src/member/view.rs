//! Reads the state of one assignment from the agent: what runs, and what is in the way.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::node::PatchReport;
use suture_rollout::{Desired, Observed};

use super::Member;
use super::assignment::{AssignmentState, HandOverState, Phase, Rescue};
use crate::catalog::{Bundle, PatchState, Verdict};
use crate::machine::{Agent, Direction, TrackedProcess};
use crate::probation::Trial;
use crate::settings::{PatchRule, Wanted};

/// The longest text in a report, in bytes.
const TEXT_MAX: usize = 1000;

/// An assignment together with the processes.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) member: &'a Member,
    pub(super) agent: &'a Agent,
    pub(super) assigned: &'a AssignmentState,
}

impl<'a> View<'a> {
    pub(super) fn bundle(self) -> Option<&'a Bundle> {
        self.assigned.described.as_ref()
    }

    pub(super) fn concerned(self) -> impl Iterator<Item = (&'a Bundle, &'a TrackedProcess)> {
        self.bundle()
            .into_iter()
            .flat_map(|bundle| self.agent.concerned(bundle).map(move |known| (bundle, known)))
    }

    /// The processes that run neither the patch nor one with its fix.
    pub(super) fn unprotected(self) -> impl Iterator<Item = (&'a Bundle, &'a TrackedProcess)> {
        self.concerned().filter(move |(bundle, known)| !self.agent.protects(bundle, &known.process))
    }

    pub(super) fn rules(self) -> impl Iterator<Item = &'a PatchRule> {
        self.concerned().filter_map(move |(bundle, known)| self.agent.rule(bundle, known))
    }

    /// How many processes the bundle concerns, or run a build with its fix.
    pub(super) fn processes(self) -> usize {
        let named = self.concerned().chain(self.fixed()).map(|(_, known)| known.process.pid);
        let later = self.other_builds().filter(|(_, finding)| !finding.state.is_open());
        named.chain(later.map(|(process, _)| process.pid)).collect::<BTreeSet<_>>().len()
    }

    pub(super) fn fixed(self) -> impl Iterator<Item = (&'a Bundle, &'a TrackedProcess)> {
        let all = self
            .bundle()
            .into_iter()
            .flat_map(|bundle| self.agent.processes.values().map(move |known| (bundle, known)));
        all.filter(move |(bundle, known)| {
            bundle.is_fixed_in(&known.process) && self.agent.rule(bundle, known).is_some()
        })
    }

    fn build(self) -> Option<String> {
        let all = self.concerned().chain(self.fixed());
        let builds: BTreeSet<&str> =
            all.flat_map(|(bundle, known)| bundle.builds_in(&known.process)).collect();
        (!builds.is_empty()).then(|| Vec::from_iter(builds).join("+"))
    }

    pub(super) fn runs(self) -> bool {
        self.concerned().any(|(bundle, known)| bundle.runs_in(&known.process))
    }

    pub(super) fn is_applied(self) -> bool {
        self.concerned().any(|(bundle, known)| bundle.has_patch_in(&known.process))
    }

    /// Whether each process has been looked at since its last operation.
    pub(super) fn is_quiet(self) -> bool {
        self.concerned().all(|(_, known)| known.order.is_none())
    }

    /// A replacement counts only while the patch is wanted, or a rollback could never end.
    pub(super) fn observed(self) -> Observed {
        if self.assigned.is_update() {
            return self.observed_update();
        }
        let is_wanted = self.assigned.phase == Phase::Started && self.processes() > 0;
        let is_dark = self.assigned.desired == Some(Desired::Dark)
            && self.processes() > 0
            && self.concerned().all(|(bundle, known)| bundle.state_in(&known.process) == PatchState::Off);
        // The gates must judge the code of this patch, and not that of the one before.
        let is_pending =
            self.concerned().any(|(bundle, known)| self.agent.awaits_replacement(bundle, &known.process));
        match self.runs() {
            false if is_dark => Observed::Dark,
            runs if (runs || is_wanted) && !is_pending && self.unprotected().next().is_none() => Observed::On,
            true => Observed::Partial,
            false if self.is_applied() => Observed::Off,
            false => Observed::Removed,
        }
    }

    /// The state that the agent is to keep.
    pub(super) fn wanted(self) -> Option<Wanted> {
        match (self.assigned.desired?, self.assigned.phase) {
            (Desired::Removed, _) => Some(Wanted::Removed),
            _ if self.withheld().is_some() => Some(Wanted::Removed),
            (Desired::Off | Desired::Dark, _) | (_, Phase::Returning) => Some(Wanted::Off),
            (Desired::On, Phase::Started) if !self.assigned.work.awaits_store => Some(Wanted::On),
            (Desired::On, _) => None,
        }
    }

    pub(super) fn direction(self) -> Option<Direction> {
        if self.assigned.is_update() {
            return self.update_direction();
        }
        let (assigned, wanted) = (self.assigned, self.wanted()?);
        let is_allowed = match wanted {
            Wanted::On => self.obstacle_to_activation().is_none(),
            Wanted::Off => {
                assigned.desired == Some(Desired::Dark)
                    && (assigned.is_finished() || self.unfetched().is_none())
            }
            Wanted::Removed => false,
        };
        let may_apply = is_allowed && assigned.hand_over == HandOverState::Done;
        Some(Direction {
            wanted,
            may_apply,
            is_by_rule: assigned.is_by_rule,
            is_held: self.is_held(),
            barred: self.barred(),
            successors: self.successors(),
            yields: assigned.yields,
        })
    }

    /// Why the node takes the patch back whatever the server says.
    pub(super) fn withheld(self) -> Option<String> {
        let bundle = self.bundle()?;
        self.withheld_itself().or_else(|| {
            let mut bases = self
                .member
                .views(self.agent)
                .filter(|view| view.bundle().is_some_and(|other| bundle.is_based_on(other)));
            // A base that is ordered on again finishes its way back first, and this patch would block that.
            let is_leaving = |base: &Self| {
                base.assigned.desired.is_some_and(|desired| desired != Desired::On)
                    || base.assigned.phase == Phase::Returning
                    || base.withheld_itself().is_some()
            };
            let base = bases.find(is_leaving)?;
            Some(format!("its base patch, of the rollout `{}`, was rolled back", base.assigned.rollout))
        })
    }

    fn withheld_itself(self) -> Option<String> {
        if let Some(why) = self.agent.memory.failure(&self.assigned.files.bundle) {
            return Some(format!("the node has reverted the patch: {why}"));
        }
        self.is_vetoed().then(|| "the `state` of a [[patch]] in the node's settings forbids it".to_owned())
    }

    pub(super) fn is_vetoed(self) -> bool {
        self.rules().any(|rule| rule.state != Wanted::On)
    }

    /// Why the policy has not decided on the newest statements yet.
    pub(super) fn unfetched(self) -> Option<String> {
        match self
            .assigned
            .work
            .fetched
            .as_ref()
            .filter(|(statements, _)| *statements == self.assigned.files.statements)
        {
            Some((_, Ok(()))) if self.bundle().is_some() => None,
            Some((_, Err(why))) => Some(format!("the bundle can't be fetched: {why}")),
            _ => Some("the bundle is being fetched and checked".to_owned()),
        }
    }

    /// Why the patch can't be switched on.
    pub(super) fn obstacle(self) -> Option<String> {
        let bundle = self.bundle()?;
        if bundle.method.is_update() && self.assigned.phase != Phase::Idle {
            return None;
        }
        if let Verdict::Refused { why, .. } = &bundle.verdict {
            return Some(why.clone());
        }
        if self.processes() == 0 {
            return Some(
                "no process that the node's settings cover runs a build that the bundle is for".to_owned(),
            );
        }
        if bundle.method.is_update() {
            return self
                .withheld()
                .or_else(|| self.uncounted_members())
                .or_else(|| self.obstacle_to_update());
        }
        let is_begun = self.assigned.phase == Phase::Started && !self.assigned.work.awaits_store;
        self.withheld()
            .or_else(|| self.hold())
            .or_else(|| self.assigned.is_ordered_on().then(|| self.obstacle_to_activation())?)
            .or_else(|| self.obstacle_to_arm())
            .or_else(|| self.obstacle_to_replace())
            .or_else(|| self.overlap())
            .or_else(|| self.obstacle_to_start(bundle).filter(|_| !is_begun))
    }

    /// An order is for all processes of the node, so a member without a `[[group]]` would change outside the group's margin.
    fn uncounted_members(self) -> Option<String> {
        let tables = self.agent.settings.as_ref()?.groups.len();
        let may_vote = |&(bundle, known): &(&Bundle, &TrackedProcess)| {
            known.process.origin.parent.is_none()
                && self.agent.rule(bundle, known).is_some_and(|rule| rule.consensus != Some(false))
        };
        let mut networks = BTreeMap::<_, BTreeSet<_>>::new();
        for (_, TrackedProcess { process, .. }) in self.concerned().filter(may_vote) {
            // One whose namespace is unknown may have its own.
            networks.entry(&process.name).or_default().insert(process.origin.network.ok_or(process.pid));
        }
        let (name, all) = networks.into_iter().find(|(_, all)| tables > 0 && all.len() > tables)?;
        Some(format!(
            "{name} runs in {} network namespaces, and the node's settings have only {tables} [[group]]; name it in an \
             [[instance]], or set `consensus = false` in its [[patch]]",
            all.len()
        ))
    }

    /// Why a process would lose another fix if it got this one.
    fn overlap(self) -> Option<String> {
        let overlap = self.unprotected().find_map(|(bundle, known)| self.agent.overlap(bundle, known))?;
        let other = self
            .member
            .assignments
            .list
            .iter()
            .find(|assigned| assigned.files.bundle == overlap.with.digest)?;
        Some(format!(
            "it can't run beside the patch of the rollout `{}`: {}; build one on top of the other with \
             `suture build --base`",
            other.rollout, overlap.why
        ))
    }

    fn obstacle_to_start(self, bundle: &Bundle) -> Option<String> {
        let can_restore =
            |rule: &PatchRule| rule.checkpoint.as_ref().is_some_and(|how| how.restore.is_some());
        if bundle.data.modifies && !self.rules().all(can_restore) {
            let why =
                "the patch modifies data, and the node's settings have no [patch.checkpoint] with `restore`";
            return Some(why.to_owned());
        }
        let base = self.unprotected().find_map(|(_, known)| bundle.missing_base(&known.process));
        base.map(|base| format!("its base patch {base} is not applied"))
            .or_else(|| self.uncounted_members())
            .or_else(|| self.absence().filter(|_| !self.is_starting()))
            .or_else(|| self.member.unstored.clone())
    }

    fn absence(self) -> Option<String> {
        self.member.absence.clone().filter(|_| self.assigned.rescue != Rescue::Ordered)
    }

    /// Why the work on the order has failed so far.
    pub(super) fn failure(self) -> Option<String> {
        let digest = &self.assigned.files.bundle;
        let refusal = self.concerned().find_map(|(_, known @ TrackedProcess { process, refusals, .. })| {
            let is_looping = self.agent.is_crash_looping(known, digest);
            let why = refusals.get(digest).map(|refused| refused.refusal.why.as_str());
            let why = why.or(self.agent.memory.failure_for(digest, known.account()));
            let why = why.or(is_looping.then_some("it crashes again and again with the patch"))?;
            Some(format!("{} ({}): {why}", process.name, process.pid))
        });
        let check = self.agent.trials.get(digest).and_then(Trial::baseline_failure);
        let check = check.map(|why| format!("a check fails already without the patch: {why}"));
        let hand_over = match &self.assigned.hand_over {
            HandOverState::Failed(why) => Some(why.clone()),
            HandOverState::Due | HandOverState::Done => None,
        };
        self.assigned
            .work
            .error
            .clone()
            .or(self.assigned.update.failure.clone())
            .or(hand_over)
            .or(refusal)
            .or(check)
    }

    pub(super) fn report(self) -> PatchReport {
        let AssignmentState { rollout, finished, harm, phase, refused, .. } = self.assigned;
        let unready = self.unfetched().filter(|_| *phase == Phase::Idle).or_else(|| self.obstacle());
        // What a standing rule has not patched at its start waits for an order like any other process.
        let lacks_patch = self.assigned.is_by_rule && self.unprotected().next().is_some();
        let unready =
            unready.or_else(|| self.absence().or_else(|| self.uncounted_members()).filter(|_| lacks_patch));
        let kept = self.why_kept().filter(|_| refused.is_some() || harm.is_some());
        PatchReport {
            rollout: rollout.clone(),
            generation: finished.generation,
            observed: self.observed(),
            ready: unready.is_none(),
            error: kept
                .or(self.failure())
                .or(unready)
                .or_else(|| self.arming_problem())
                .as_deref()
                .map(short),
            harm: harm.as_deref().map(short),
            processes: u32::try_from(self.processes()).unwrap_or(u32::MAX),
            fixed: self.is_fixed(),
            other_build: self.other_build(),
            pause_us: finished.pause_us,
            notes: finished.notes.iter().map(|note| short(note)).collect(),
            build: self.build(),
            activation: self.standing(),
            history: self.agent.history(&self.assigned.files.bundle),
            awaits_order: self.awaits_order(),
        }
    }
}

pub(super) fn short(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_MAX)].to_owned()
}
