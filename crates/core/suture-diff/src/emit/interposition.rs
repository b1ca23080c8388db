//! Interposable symbols that both builds define. See [`crate::equivalence`].
//!
//! New code reaches them like imports. It uses the old build's PLT stub or GOT slot, which the
//! loader has resolved. Otherwise the delta adds a slot, which the patcher resolves as the loader
//! would.

use suture_elf::{Import, SymbolKind};

use super::{Emitter, TargetOffset};
use crate::fields::{Field, Form};
use suture_delta::model::{Resolution, Target};

impl<'d> Emitter<'_, '_, '_, 'd> {
    /// The target of a field that refers to an interposable symbol, through a dynamic relocation or
    /// a PLT stub. `word` is the address of the field.
    pub(super) fn interposable(&mut self, field: &Field, word: u64) -> Option<TargetOffset> {
        if field.form == Form::Absolute {
            self.must_be_absent(word);
            let symbol = self.same.interposable(word)?;
            let (_, distance) = self.same.new.build.preemptible(word)?;
            return Some((self.import_reference(symbol), distance));
        }
        let slot = self.same.new.build.stub(field.address)?;
        let symbol = self.same.interposable(slot)?;
        Some((self.call(symbol), 0))
    }

    /// Requires that no other module defines the symbol at `word`, in two cases:
    /// - A new variable with vague linkage. The delta adds it, and would duplicate an existing one.
    /// - An interposable thread-local variable. The delta can refer only to the library's own.
    pub(super) fn must_be_absent(&mut self, word: u64) {
        let build = self.same.new.build;
        let Some((index, _)) = build.preemptible(word) else { return };
        let (Some(symbol), Some(import)) = (build.dynamic_symbols().get(index as usize), build.import(index))
        else {
            return;
        };
        let entity = self.same.new.at(symbol.address).filter(|_| symbol.vague);
        let is_new = entity
            .is_some_and(|id| self.same.new.entity(id).writable && self.same.pairs.old_of(id).is_none());
        if is_new || symbol.kind == SymbolKind::Tls {
            let (name, version) = (import.name.to_owned(), import.version.map(str::to_owned));
            self.reference(import.name, Resolution::Absent { symbol: name, version });
        }
    }

    /// A PLT stub that calls the function.
    fn call(&mut self, symbol: Import<'d>) -> Target {
        let name = format!("{}@plt", symbol.name);
        let build = self.same.old.build;
        let mut stubs = build.stubs().iter();
        if let Some((stub, _)) = stubs.find(|(_, slot)| self.same.interposable_in_old(**slot) == Some(symbol))
        {
            return self.image(&name, *stub);
        }
        let slot = self.import_slot(symbol);
        self.stub(symbol.name, name, slot)
    }
}
