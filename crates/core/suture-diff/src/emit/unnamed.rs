//! References to unnamed writable data or code, identified by their offset from something named.
//!
//! Inline assembly creates such data at each use. The same offset may belong to different data in
//! the new build.

use std::collections::BTreeSet;

use suture_elf::{Section, Symbol, SymbolKind};

use super::{Emitter, TargetOffset};
use crate::equivalence::old_place;
use crate::fields::{Field, Form};
use crate::referent::{self, Meaning};
use crate::side::{EntityId, Side};

impl<'d> Emitter<'_, '_, '_, 'd> {
    /// Checks that the process has the unnamed referent of `field` at the same offset. The error
    /// describes the ambiguity.
    pub(super) fn check_unnamed(
        &self,
        field: &Field,
        owner: Option<EntityId>,
        meaning: Meaning<'d>,
    ) -> Result<(), String> {
        let (old, new) = (self.same.old, self.same.new);
        let Some(place) = old_place(self.same, meaning) else { return Ok(()) };
        let Some(section) = new.build.section_at(field.address) else { return Ok(()) };
        let is_same = || self.has_same(place, field.address);
        if section.is_code() {
            let end =
                new.next_boundary(field.address).unwrap_or(u64::MAX).min(section.address + section.size);
            let is_padding = new.padding(field.address..end) == end - field.address;
            return if is_padding || (field.form != Form::Branch && is_same()) {
                Ok(())
            } else {
                Err(format!("code without a name in section `{}`", section.name))
            };
        }
        if !is_variable(new, field, section) {
            return Ok(());
        }
        if same_label(old, place, new, field.address) {
            return Ok(());
        }
        let places = |side: &Side<'_, '_>, id| places(side, id, section.name);
        let was = owner.and_then(|owner| self.same.pairs.old_of(owner)).map(|owner| places(old, owner));
        let is = owner.map(|owner| places(new, owner));
        // If the function uses exactly one such variable in each build, they correspond.
        let is_only =
            is.is_some_and(|is| is.len() == 1) && was.is_some_and(|was| was == BTreeSet::from([place]));
        if is_only && is_same() {
            return Ok(());
        }
        Err(format!(
            "a variable without a name in section `{}`, which could be one that other code uses (give it a symbol with type and size)",
            section.name
        ))
    }

    /// Resolves a label in the old build, or in the new code if it is inside a replaced function.
    pub(super) fn labelled(&mut self, name: &str, distance: i64) -> Result<TargetOffset, String> {
        let new = self.same.new;
        let mut symbols = new.build.symbols().iter();
        let address = symbols.find(|symbol| symbol.name == name && symbol.section.is_some());
        let address = address.map_or(0, |symbol| symbol.address);
        let inside = new.at(address).filter(|id| self.replaced.contains(id));
        match inside.map(|id| (id, address - new.entity(id).address)) {
            Some((id, from)) if from > 0 => Ok((self.new_entity(id), distance.wrapping_add_unsigned(from))),
            _ => self.label(name).map(|target| (target, distance)),
        }
    }

    /// Whether the contents at `old` and `new` are equal up to the next boundary.
    fn has_same(&self, old: u64, new: u64) -> bool {
        let (a, b) = (self.same.old, self.same.new);
        let end = b.next_boundary(new).unwrap_or(new);
        let section_end = b.build.section_at(new).map_or(new, |section| section.address + section.size);
        let len = end.min(section_end).saturating_sub(new);
        let (x, y) = (a.build.read(old, len), b.build.read(new, len));
        x.is_some() == y.is_some() && !self.same.contents_differ(((old, false), x), ((new, false), y), len)
    }
}

/// Whether the label before a place is the same in both builds, and as far away.
fn same_label(old: &Side<'_, '_>, place: u64, new: &Side<'_, '_>, address: u64) -> bool {
    let label = |side: &Side<'_, '_>, address: u64| {
        let start = side.area(address).start;
        let symbols = side.build.symbols().iter();
        let mut there = symbols.filter(|symbol| symbol.address == start && symbol.section.is_some());
        there
            .find(|symbol| is_label(symbol))
            .map(|symbol| (symbol.name.to_owned(), symbol.file.map(str::to_owned), address - start))
    };
    label(new, address).is_some_and(|label_of_new| label(old, place) == Some(label_of_new))
}

fn is_label(symbol: &Symbol<'_>) -> bool {
    matches!(symbol.kind, SymbolKind::Untyped | SymbolKind::Object)
        && !symbol.name.is_empty()
        && !symbol.name.starts_with('.')
}

/// Places without a name in a section that a function's code refers to.
fn places(side: &Side<'_, '_>, function: EntityId, name: &str) -> BTreeSet<u64> {
    let code = side.with_fragments(side.whole(function)).flat_map(|part| side.code_fields(part));
    let is_it = |field: &Field| {
        let section = side.build.section_at(field.address).filter(|section| section.name == name);
        section.is_some_and(|section| is_variable(side, field, section))
            && matches!(referent::meaning(side, field), Meaning::After(..) | Meaning::Inside(..))
    };
    code.filter(is_it).map(|field| field.address).collect()
}

/// Whether an unnamed referent is a variable, rather than the end of the preceding object.
fn is_variable(side: &Side<'_, '_>, field: &Field, section: &Section<'_>) -> bool {
    let follows = side.before(field.address).is_some_and(|id| section.contains(side.entity(id).address));
    let end = side.next_boundary(field.address).unwrap_or(u64::MAX).min(section.address + section.size);
    let bytes = side.build.read(field.address, end.saturating_sub(field.address)).unwrap_or_default();
    field.accesses
        || !follows
        || bytes.iter().any(|byte| *byte != 0)
        || !side.build.relocations_in(field.address, end).is_empty()
}
