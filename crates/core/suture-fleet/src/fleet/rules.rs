//! Turns completed rollouts into standing rules, and holds a rule for a workload that the patch harms.

use std::time::Duration;

use suture_fleet_api::node::{NodeReport, PatchReport};
use suture_fleet_api::proposal::Proposal;
use suture_fleet_api::rule::{History, StandingRule, Start, workload_of_pod, workload_of_user};
use suture_rollout::{Input, Phase, State};
use suture_text::page::listed;

use super::Fleet;
use crate::gated::GatedRollout;
use crate::limits::line;
use crate::nodes::{Machine, patch_of};

/// An agent of an earlier release reports only harm. Each incident counts as a failed start.
fn history(patch: &PatchReport) -> History {
    let patched = patch.harm.as_ref().map(|_| Start::Failed);
    patch.history.unwrap_or(History { patched, ..History::default() })
}

fn workload(machine: &Machine, history: History) -> String {
    match &machine.place {
        Some(place) if !place.pod.is_empty() => workload_of_pod(&machine.node.name, &machine.node.labels),
        _ => workload_of_user(history.user),
    }
}

impl Fleet {
    /// The rules for a machine and its instances.
    pub(super) fn rules(&self, host: &str) -> Vec<StandingRule> {
        let Some(machine) = self.nodes.by_name.get(host) else { return Vec::new() };
        let rule = |rollout: &GatedRollout| {
            let (state, mut labels) = (rollout.state(), rollout.state().plan().labels.clone());
            // The label of a proposal only says that a node runs the build, which its agent sees first.
            for known in &self.proposals {
                labels.remove(&Proposal::label(&known.proposal.subject));
            }
            if !machine.is_carrier {
                machine.node.has(&std::mem::take(&mut labels)).then_some(())?;
            }
            let local = |name: &String| match name.strip_prefix(host) {
                _ if machine.is_carrier => Some(name.clone()),
                Some("") => Some(String::new()),
                rest => rest?.strip_prefix('/').map(str::to_owned),
            };
            Some(StandingRule {
                rollout: rollout.name.clone(),
                bundle: rollout.bundle().to_owned(),
                statements: self.bundles[rollout.bundle()].statements.clone(),
                labels,
                paused: rollout.is_stopped() || !state.is_standing(),
                held: state.held_workloads().map(|(name, _)| name.clone()).collect(),
                skipped: rollout.skipped.iter().filter_map(local).collect(),
            })
        };
        // A hold lasts through a rollback, because the nodes keep their orders until it is their turn.
        let is_sent = |state: &State| {
            state.is_standing()
                || state.phase() != Phase::RolledBack && state.held_workloads().next().is_some()
        };
        self.rollouts.iter().filter(|rollout| is_sent(rollout.state())).filter_map(rule).collect()
    }

    /// Whether a rollout is held for the workload of a node.
    pub(super) fn is_held(&self, rollout: usize, node: &str, patch: &PatchReport) -> bool {
        let mut held = self.rollouts[rollout].state().held_workloads();
        held.any(|(name, _)| *name == workload(&self.nodes.by_name[node], history(patch)))
    }

    /// Takes what a node reports under a standing rule. `earlier` is its report before that.
    pub(super) fn weigh(
        &mut self,
        rollout: usize,
        node: &str,
        patch: &PatchReport,
        earlier: Option<&NodeReport>,
    ) {
        let own = &mut self.rollouts[rollout];
        let (now, before) =
            (history(patch), earlier.and_then(|report| patch_of(report, &own.name)).map(history));
        if !own.state().is_standing() || before.unwrap_or_default() == now {
            return;
        }
        // A new leader hears of old failures again, which an operator may have acknowledged.
        let is_known = own.state().members().contains_key(node) && !own.state().has_harm(node);
        if before.is_none() && now.failures > 0 && is_known {
            return;
        }
        let name = workload(&self.nodes.by_name[node], now);
        let before = before.unwrap_or_default();
        let has_recovered = own.evidence.note(&name, node, (before, now), self.clock);
        let has_failed = now.failures > before.failures
            || now.patched.is_some_and(Start::has_failed) && !before.patched.is_some_and(Start::has_failed);
        if own.evidence.excuse(&name) {
            self.tell(rollout, Input::Evidence(name, None));
        } else if has_recovered {
            self.review_hold(rollout, name);
        } else if let Some(why) = has_failed.then(|| self.finding(rollout, &name)).flatten() {
            let text = format!(
                "new processes of {name} no longer get the patch, because {why}; run `suture rollout rollback {0}`, or \
                 `suture rollout resume {0}` if it is not the cause",
                self.rollouts[rollout].name
            );
            self.tell(rollout, Input::Evidence(name, Some(line(&text))));
        }
    }

    /// Forgets old evidence, and that of instances which can no longer confirm it.
    pub(super) fn age_evidence(&mut self, rollout: usize) {
        let (evidence, nodes) = (&mut self.rollouts[rollout].evidence, &self.nodes.by_name);
        if self.clock.as_secs().is_multiple_of(60) {
            evidence.expire(self.clock);
        }
        for name in evidence.drop_retries(|node| !nodes.get(node).is_some_and(Machine::exists)) {
            self.review_hold(rollout, name);
        }
    }

    /// Ends the hold of a workload unless the rest of the evidence suffices.
    fn review_hold(&mut self, rollout: usize, name: String) {
        if self.finding(rollout, &name).is_none() {
            self.tell(rollout, Input::Evidence(name, None));
        }
    }

    fn finding(&self, rollout: usize, name: &str) -> Option<String> {
        let rollout = &self.rollouts[rollout];
        let found = rollout.evidence.of(name)?;
        if let Some(nodes) = found.failed_starts() {
            let nodes: Vec<_> = nodes.into_iter().map(str::to_owned).collect();
            return Some(format!("{} have failed at their start with it", listed(&nodes, 3)));
        }
        let patched_for = Duration::try_from(self.now.duration_since(rollout.created)).unwrap_or_default();
        let is_instance = |machine: &&Machine| {
            let patch = machine.last.as_ref().and_then(|(_, report)| patch_of(report, &rollout.name));
            patch.and_then(|patch| patch.history).is_some_and(|own| workload(machine, own) == name)
        };
        let count =
            found.excess(patched_for, || self.nodes.by_name.values().filter(is_instance).count() as u32)?;
        Some(format!("its instances have failed {count} times with it, far more often than before"))
    }
}
