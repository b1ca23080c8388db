//! What the fixes of several rollouts mean for each other: at the start of one, and at its rollback.

use std::collections::BTreeMap;

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::{Conflict, Unavailable};
use suture_patch::{Fix, Part, Relation, relate};
use suture_rollout::{Input, Member, Phase};
use suture_trust::Probed;

use super::consensus::Assessment;
use super::{BundleSource, Fleet};
use crate::gated::GatedRollout;
use crate::limits::line;

/// The fixes of all bundles that could be read, by the SHA-256 of the bundle.
#[derive(Debug, Default)]
pub(super) struct Fixes(BTreeMap<String, Known>);

#[derive(Debug)]
struct Known {
    fix: Fix,
    probed: Probed,
    /// The SHA-256 of the statements that were read.
    statements: String,
}

impl Fixes {
    pub(super) fn get(&self, bundle: &str) -> Option<&Fix> {
        self.0.get(bundle).map(|known| &known.fix)
    }

    pub(super) fn probed(&self, bundle: &str) -> Option<&Probed> {
        self.0.get(bundle).map(|known| &known.probed)
    }

    /// For each part of `other`, what the parts of `one` for the same build mean for it.
    fn relations(&self, one: &str, other: &str) -> Vec<Vec<Relation>> {
        let parts = |bundle| {
            self.get(bundle).filter(|fix| fix.method.is_live()).into_iter().flat_map(|fix| &fix.parts)
        };
        let to = |theirs: &Part| {
            let mut own = parts(one).filter(|own| own.old == theirs.old).peekable();
            own.peek()?;
            let known: Vec<_> = self
                .0
                .values()
                .flat_map(|known| &known.fix.parts)
                .filter(|part| part.old == theirs.old)
                .collect();
            Some(own.map(|own| relate(own, theirs, &known)).collect())
        };
        parts(other).filter_map(to).collect()
    }

    /// Why no process can have the fixes of both bundles.
    fn overlap(&self, one: &str, other: &str) -> Option<String> {
        let lost = |one, other| {
            let open =
                self.relations(one, other).into_iter().filter(|all| !all.contains(&Relation::Contains));
            open.flatten().find(Relation::excludes)
        };
        match (lost(one, other)?, lost(other, one)?) {
            (Relation::Overlaps(why), _) | (_, Relation::Overlaps(why)) => Some(why),
            _ => Some("each has only a part of the other's fix".to_owned()),
        }
    }

    fn has(&self, one: &str, relation: &Relation, other: &str) -> bool {
        self.relations(one, other).iter().flatten().any(|own| own == relation)
    }

    /// Whether a process that runs `one` has the whole fix of `other`, for the builds that both are for.
    pub(super) fn carries(&self, one: &str, other: &str) -> bool {
        let all = self.relations(one, other);
        let is_carried = |own: &Relation| matches!(own, Relation::Contains | Relation::BasedOn);
        !all.is_empty() && all.iter().all(|relations| relations.iter().any(is_carried))
    }
}

/// Another rollout that a rollback concerns.
pub(super) struct Entangled {
    other: usize,
    /// What happens, in words that fit the logs of both.
    pub(super) text: String,
}

impl Fleet {
    /// Reads the bundles that it hasn't read yet. Call it now and then: a file may have been missing.
    pub fn read_bundles(&mut self, source: &mut dyn BundleSource) {
        for (digest, bundle) in &self.bundles {
            // Evidence also ends when its key is revoked.
            let may_differ =
                |known: &Known| known.statements != bundle.statements || !known.probed.ids.is_empty();
            if self.fixes.0.get(digest).is_none_or(may_differ)
                && let Ok(Assessment { fix, probed, .. }) = source.assess(digest, bundle)
            {
                self.fixes
                    .0
                    .insert(digest.clone(), Known { fix, probed, statements: bundle.statements.clone() });
            }
        }
    }

    /// The started rollouts of other bundles whose patch is or will be on one of `nodes`.
    fn neighbours<'a>(
        &'a self,
        bundle: &'a str,
        nodes: &'a [&str],
    ) -> impl Iterator<Item = &'a GatedRollout> {
        self.rollouts.iter().filter(move |other| {
            let state = other.state();
            let is_leaving =
                matches!(state.phase(), Phase::RollingBack | Phase::RolledBack) && state.stage() == 0;
            let needs_it = |node: &&str| other.assigned(node).is_some_and(|own| !own.fixed && !own.retired);
            other.bundle() != bundle
                && state.phase() != Phase::Planned
                && !is_leaving
                && nodes.iter().any(needs_it)
        })
    }

    /// Refuses a bundle that would take the fix of another rollout off one of `nodes`.
    pub(super) fn check_overlap(&self, bundle: &str, nodes: &[&str]) -> Result<(), ApiError> {
        // Nodes see to it themselves that only a higher version of a rule takes the place of an activated one.
        let stays = |other: &&GatedRollout| !other.yields() && other.state().plan().activation.is_none();
        for other in self.neighbours(bundle, nodes).filter(stays) {
            let name = &other.name;
            if self.fixes.get(other.bundle()).is_none() {
                return Err(Unavailable.because(format!(
                    "the bundle of rollout {name} can't be read, and this one may take its fix out; \
                     send it again with `suture rollout upload`"
                )));
            }
            if let Some(why) = self.fixes.overlap(bundle, other.bundle()) {
                return Err(Conflict.because(line(&format!(
                    "the bundle would take out the fix of rollout {name}: {why}; build it on top of that patch, \
                     from a source with both fixes: `suture build --base BUNDLE-OF-{name} …`"
                ))));
            }
        }
        Ok(())
    }

    /// Warns of each stopped rollout whose fix this one takes out.
    pub(super) fn displacements(&self, own: &GatedRollout) -> Vec<String> {
        let nodes: Vec<_> = own.state().targets().map(|member| member.node.name.as_str()).collect();
        let earlier = self
            .neighbours(own.bundle(), &nodes)
            .filter(|other| other.yields() && other.created <= own.created);
        let warning = |other: &GatedRollout| {
            let why = self.fixes.overlap(own.bundle(), other.bundle()).filter(|_| !own.is_over())?;
            Some(line(&format!(
                "the patch takes the place of that of the stopped rollout {}, and lacks its fix ({why}); \
                 `suture build --base` makes one that keeps it",
                other.name
            )))
        };
        earlier.filter_map(warning).collect()
    }

    /// The other rollouts that a rollback of this one takes along, or in which its change runs on.
    pub(super) fn entangled<'a>(&'a self, own: &'a GatedRollout) -> impl Iterator<Item = Entangled> {
        self.rollouts.iter().enumerate().filter_map(move |(index, other)| {
            let (name, theirs) = (&own.name, &other.name);
            let is_shared = |(node, member): (&String, &Member)| {
                let is_touched = own.state().members().get(node).is_some_and(|own| own.stage.is_some());
                member.is_ordered_in() && !member.retired && !member.fixed && is_touched
            };
            let what = if name == theirs {
                return None;
            } else if self.fixes.has(other.bundle(), &Relation::BasedOn, own.bundle())
                && !self.fixes.has(other.bundle(), &Relation::Contains, own.bundle())
            {
                format!("the rollback of {name} takes the fix of {theirs} along, which is built on it")
            } else if self.fixes.has(other.bundle(), &Relation::Contains, own.bundle()) {
                format!("the rollback of {name} leaves its change running in the patch of {theirs}, which has it too")
            } else {
                return None;
            };
            let count = other.state().members().iter().filter(|entry| is_shared(*entry)).count();
            let nodes = if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") };
            (count > 0).then(|| Entangled { other: index, text: format!("{what} ({nodes})") })
        })
    }

    /// Raises an alarm in both rollouts for each that a rollback concerns.
    pub(super) fn announce_rollback(&mut self, rollout: usize) {
        let all: Vec<_> = self.entangled(&self.rollouts[rollout]).collect();
        for Entangled { other, text } in all {
            self.tell(rollout, Input::Notice(self.rollouts[other].name.clone(), text.clone()));
            self.tell(other, Input::Notice(self.rollouts[rollout].name.clone(), text));
        }
    }
}
