//! The changed functions in both builds, and the symbols that the hooks of the patch use.

use std::collections::BTreeSet;

use suture_delta::go::OldCode;
use suture_flow::{Program as _, reach};

use super::pairs::Pairs;
use crate::analysis::{Analysis, Output};
use crate::link_map::{Id, Kind};
use crate::names;

/// A changed function. Each array has the old build first.
pub(super) struct Edit<'d> {
    pub(super) ids: [Id; 2],
    pub(super) outputs: [Vec<Output<'d>>; 2],
    /// Whether old callers reach the new code.
    pub(super) is_replaced: bool,
}

pub(super) struct Edits<'p, 'd> {
    pub(super) pairs: &'p Pairs<'p, 'd>,
    pub(super) sides: [Analysis<'p, 'd>; 2],
    pub(super) all: Vec<Edit<'d>>,
    /// The functions and variables that hooks use when the patch is applied.
    pub(super) hooked: BTreeSet<&'d str>,
    /// Those of the hook before the switch. New code may run before the other one does.
    pub(super) prepared: BTreeSet<&'d str>,
    /// The closures among `hooked`, which their names don't identify.
    pub(super) closures: Vec<Id>,
    /// The variables and types that base patches have added.
    pub(super) provided: BTreeSet<Id>,
}

impl<'p, 'd> Edits<'p, 'd> {
    pub(super) fn find(pairs: &'p Pairs<'p, 'd>, old_code: &[(Id, OldCode)], hooks: [Option<Id>; 4]) -> Self {
        let replaced = pairs.replaced();
        let edit = |before: Id| {
            let symbol = pairs.old.symbol(before);
            let successor = replaced.iter().find(|(old, ..)| *old == before).map(|(_, after, _)| *after);
            // A closure without a partner is compared with the one that has its number.
            let numbered = || {
                let mut all = pairs.new.symbols().take_while(|_| !symbol.is_named);
                all.find(|(_, other)| other.kind == Kind::Function && other.name == symbol.name)
                    .map(|(id, _)| id)
            };
            let ids = [before, successor.or_else(|| pairs.new.namesake(symbol)).or_else(numbered)?];
            Some((ids, successor.is_some()))
        };
        Self::of(
            pairs,
            [pairs.old, pairs.new].map(Analysis::new),
            old_code.iter().filter_map(|(id, _)| edit(*id)),
            hooks,
        )
    }

    /// Its closures count as part of a function, and so do the helpers that only its build has.
    pub(super) fn parts(&self, side: usize, function: Id) -> BTreeSet<Id> {
        let (analysis, other) = (&self.sides[side], self.sides[1 - side].program);
        let is_part = |id: &Id| {
            let name = analysis.name(*id);
            analysis.is_function(*id)
                && other.namesake(analysis.program.symbol(*id)).is_none()
                && (!names::is_standard(name) || names::package(name) == analysis.package(function))
        };
        reach([function], usize::MAX, |id| analysis.targets(id).filter(is_part))
    }

    /// `changed` has each function on both sides, and whether it is replaced.
    pub(super) fn of(
        pairs: &'p Pairs<'p, 'd>,
        sides: [Analysis<'p, 'd>; 2],
        changed: impl Iterator<Item = ([Id; 2], bool)>,
        hooks: [Option<Id>; 4],
    ) -> Self {
        let edit = |(ids, is_replaced): ([Id; 2], bool)| Edit {
            ids,
            outputs: [0, 1].map(|side| sides[side].outputs(ids[side])),
            is_replaced,
        };
        let (all, replaced) = (changed.map(edit).collect(), pairs.replaced());
        let new = &sides[1];
        let used = |hook: Option<Id>, is_switched: bool| {
            // Before the switch, a call of a replaced function runs its old code, and repairs nothing.
            let is_current = |id: &Id| is_switched || replaced.iter().all(|(_, after, _)| after != id);
            reach(hook.filter(is_current), usize::MAX, |id| {
                let is_followed = new.is_function(id) && (!new.is_library(id) || pairs.old_of(id).is_none());
                new.targets(id).filter(move |target| is_followed && is_current(target))
            })
        };
        let reached = [used(hooks[0], false), used(hooks[1], true)];
        let closures = reached
            .iter()
            .flatten()
            .copied()
            .filter(|id| new.is_function(*id) && !pairs.new.symbol(*id).is_named)
            .collect();
        let [prepared, later]: [BTreeSet<_>; 2] =
            reached.map(|all| all.into_iter().map(|id| new.name(id)).collect());
        Self { pairs, sides, all, hooked: &prepared | &later, prepared, closures, provided: BTreeSet::new() }
    }
}
