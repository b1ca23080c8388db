//! Interposable symbols: defined by the build, but looked up in the whole process.
//!
//! A library refers to its own exported symbols by name, and the loader may find another definition
//! first. That may be the executable's copy of a variable (`R_X86_64_COPY`), or a function of the
//! executable or an earlier library. All modules use the first definition.
//!
//! New code must use it too. This applies only to symbols that the *old* build exports. No other
//! module can be bound to a new or previously hidden symbol.

use suture_elf::{Import, SymbolKind};

use super::Same;
use crate::side::TlsVariable;

impl<'d> Same<'_, '_, 'd> {
    /// The interposable symbol that the loader resolves for `word` of the new build.
    pub(crate) fn interposable(&self, word: u64) -> Option<Import<'d>> {
        let (index, _) = self.new.build.preemptible(word)?;
        let (found, import) =
            (self.new.build.dynamic_symbols().get(index as usize)?, self.new.build.import(index)?);
        let exported = self.old.exported(import)?;
        if found.kind == SymbolKind::Tls {
            return None;
        }
        let entity = self.new.at(found.address).filter(|id| self.new.entity(*id).address == found.address)?;
        let old = self.old.entity(self.pairs.old_of(entity)?);
        (old.address == exported).then_some(import)
    }

    /// Like [`Self::interposable`], for a thread-local variable.
    pub(super) fn interposable_tls(&self, word: u64) -> Option<Import<'d>> {
        let (index, _) = self.new.build.preemptible(word)?;
        let (found, import) =
            (self.new.build.dynamic_symbols().get(index as usize)?, self.new.build.import(index)?);
        let exported = self.old.exported(import)?;
        let is_it = |v: &TlsVariable<'_>| v.name == import.name && v.offset == found.address;
        let variable = self.new.tls.iter().position(is_it).filter(|_| found.kind == SymbolKind::Tls)?;
        let old = self.old.tls.get(self.pairs.old_tls_of(variable)?)?;
        (old.offset == exported).then_some(import)
    }

    /// The interposable symbol that the loader resolved for `word` of the old build.
    pub(crate) fn interposable_in_old(&self, word: u64) -> Option<Import<'d>> {
        let (index, _) = self.old.build.preemptible(word)?;
        self.old.build.import(index)
    }

    /// Whether two branch targets are PLT stubs for the same interposable symbol, or neither is
    /// such a stub.
    pub(super) fn same_interposition(&self, old: u64, new: u64) -> bool {
        let interposable_in_old = self.old.build.stub(old).and_then(|slot| self.interposable_in_old(slot));
        interposable_in_old == self.new.build.stub(new).and_then(|slot| self.interposable(slot))
    }
}
