//! Repeats the checks for old results and mixed frames with the code that base patches have put into the process.
//!
//! Base patches have no debug information. So their code is analysed inside the new build, in place of its successors.

use std::collections::BTreeMap;

use rustc_hash::FxHashSet;
use suture_diff::Options;

use super::edits::Edits;
use super::mixed::{self, Wait};
use super::{Changes, old_state};
use crate::analysis::{Analysis, Link};
use crate::link_map::{Id, Kind};
use crate::names;

/// The version of a function that a base patch has.
pub(crate) struct Running {
    /// Its successor in the new build.
    pub(crate) id: Id,
    pub(crate) code: Vec<u8>,
    pub(crate) links: Vec<Link>,
    /// Whether the process shows its closures.
    pub(crate) is_counted: bool,
}

impl Changes<'_, '_> {
    /// Returns the functions, by their successors, whose code in base patches has to end before the switch.
    pub(crate) fn compare_with_base(&mut self, running: &[Running], options: &Options) -> Vec<Id> {
        let (pairs, new) = (&self.pairs, self.pairs.new);
        let mut sides = [new, new].map(Analysis::new);
        let in_base: FxHashSet<Id> = running.iter().map(|function| function.id).collect();
        for Running { id, code, links, .. } in running {
            sides[0].substitute(*id, code, links);
        }
        let untouched = || self.replaced.iter().filter(|(_, after, _)| !in_base.contains(after));
        for (before, after, _) in untouched() {
            let code = pairs.old.bytes(pairs.old.symbol(*before));
            sides[0].substitute(*after, code, &self.links(*before, *after));
        }
        let is_replaced = |id: Id| self.replaced.iter().any(|(_, after, _)| *after == id);
        let ids = running.iter().map(|function| function.id).chain(untouched().map(|(_, after, _)| *after));
        let changed = ids.map(|id| ([id; 2], is_replaced(id)));
        let mut edits = Edits::of(pairs, sides, changed, self.hooks);
        edits.provided.extend(self.base.provided.keys());
        let mixed = mixed::find(&edits);
        // The comparison with the old build has covered the others.
        edits.all.retain(|edit| in_base.contains(&edit.ids[0]));
        let counted: Vec<_> =
            running.iter().filter(|function| function.is_counted).map(|function| function.id).collect();
        let mut state = old_state::of_edits(&edits, &counted, true);
        state.notes.retain(|note| !self.notes.contains(note));
        self.notes.extend(state.notes);

        let [earlier, later] = mixed.awaited;
        let (mut awaited, mut in_old) = (Vec::new(), BTreeMap::<Id, Wait>::new());
        for (id, wait) in earlier {
            let before = pairs.old_of(id).or_else(|| pairs.old.namesake(new.symbol(id)));
            let is_patched = in_base.contains(&id) || pairs.differs(id) && !is_replaced(id);
            awaited.extend((is_patched || before.is_none()).then_some(id));
            in_old.extend(before.filter(|_| !is_patched).map(|before| (before, wait)));
        }
        self.refusals.extend(mixed.refusals);
        for (all, more) in self.awaited.iter_mut().zip([in_old, later]) {
            for (id, wait) in more {
                all.entry(id).and_modify(|known| known.merge(&wait)).or_insert(wait);
            }
        }
        self.add_already_run(state.lasting, options);
        awaited
    }

    /// The references of a function of the old build, as far as the new build has their targets.
    fn links(&self, before: Id, after: Id) -> Vec<Link> {
        let (old, new) = (self.pairs.old, self.pairs.new);
        let counterpart = |target: Id| {
            let symbol = old.symbol(target);
            let is_code = symbol.kind == Kind::Function || names::is_function_value(symbol.name);
            let mut used = new.symbol(after).references.iter().map(|reference| reference.target);
            let is_same = |id: &Id| {
                is_code && new.symbol(*id).name == symbol.name || self.pairs.are_same(target, *id, 0)
            };
            new.namesake(symbol).or_else(|| used.find(is_same))
        };
        let fields = old.symbol(before).references.iter().filter(|reference| reference.field().is_some());
        fields
            .filter_map(|reference| {
                Some((reference.offset as usize, counterpart(reference.target)?, reference.addend))
            })
            .collect()
    }
}
