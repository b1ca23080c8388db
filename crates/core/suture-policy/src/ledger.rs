//! The signers of the counted statements, grouped by statement kind.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::{Kind, Principal};

/// The signers of the counted statements, by kind.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ledger<'a> {
    pub(crate) signers: BTreeMap<Kind, BTreeSet<&'a Principal>>,
    pub(crate) failed: BTreeSet<&'a Principal>,
    pub(crate) verified: BTreeSet<&'a Principal>,
}

impl<'a> Ledger<'a> {
    /// The groups of the schema's `Signatures`.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (&'static str, &BTreeSet<&'a Principal>)> {
        const GROUPS: [(&str, Kind); 9] = [
            ("author", Kind::Authored),
            ("build", Kind::Built),
            ("reproduce", Kind::Reproduced),
            ("rehearse", Kind::Rehearsed),
            ("review", Kind::Reviewed),
            ("approve", Kind::Approved),
            ("refuse", Kind::Refused),
            ("accept_laxer", Kind::AcceptedLaxer),
            ("declare_emergency", Kind::DeclaredEmergency),
        ];
        let of_kinds = GROUPS.into_iter().map(|(name, kind)| (name, self.of(kind)));
        of_kinds.chain([("rehearse_failed", &self.failed), ("rehearse_verified", &self.verified)])
    }

    /// Returns the signers of this statement kind.
    pub(crate) fn of(&self, kind: Kind) -> &BTreeSet<&'a Principal> {
        static NOBODY: BTreeSet<&Principal> = BTreeSet::new();
        self.signers.get(&kind).unwrap_or(&NOBODY)
    }

    pub(crate) fn accepts_laxer(&self) -> bool {
        !self.of(Kind::AcceptedLaxer).is_empty()
    }

    /// Returns a copy without the statements of this kind.
    pub(crate) fn without(&self, kind: Kind) -> Self {
        let mut less = self.clone();
        less.signers.remove(&kind);
        less.verified.retain(|_| kind != Kind::Rehearsed);
        less
    }

    /// Returns a copy with only the statements of this kind.
    pub(crate) fn only(&self, kind: Kind) -> Self {
        let signers = self.signers.get(&kind).map(|signers| (kind, signers.clone()));
        Self { signers: signers.into_iter().collect(), ..Self::default() }
    }

    /// Records a statement of `kind` by `person`, with the best result.
    pub(crate) fn add(&mut self, kind: Kind, person: &'a Principal) {
        match kind {
            Kind::Withdrawn => {
                self.signers.entry(Kind::Refused).or_default().remove(person);
            }
            Kind::Rehearsed => {
                self.failed.remove(person);
                self.verified.insert(person);
            }
            _ => {}
        }
        self.signers.entry(kind).or_default().insert(person);
    }
}
