//! Symbols that only the new library exports. Patches of other modules may need them.

use suture_delta::model::{Export, Target};
use suture_elf::{BuildKind, Import, SymbolKind};

use crate::emit::Emitter;
use crate::equivalence::Same;
use crate::side::EntityId;

/// A new export.
pub(super) struct Added<'d> {
    symbol: Import<'d>,
    id: EntityId,
}

/// Finds newly exported functions and objects. Thread-local variables have no fixed address and are
/// skipped.
pub(super) fn find<'d>(same: &Same<'_, '_, 'd>) -> Vec<Added<'d>> {
    let build = same.new.build;
    if build.kind() != BuildKind::SharedLibrary {
        return Vec::new();
    }
    let symbols = (0..).zip(build.dynamic_symbols());
    let of_library = symbols.filter(|(_, symbol)| {
        let is_addressed = matches!(symbol.kind, SymbolKind::Function | SymbolKind::Object);
        is_addressed && symbol.section.is_some() && !symbol.local
    });
    let mut added: Vec<Added<'d>> = of_library
        .filter_map(|(index, symbol)| {
            let import = build.import(index).filter(|import| same.old.exported(*import).is_none())?;
            let id = same.new.at(symbol.address)?;
            (same.new.entity(id).address == symbol.address).then_some(Added { symbol: import, id })
        })
        .collect();
    added.sort_by_key(|added| (added.symbol.name, added.symbol.version));
    added
}

/// Returns the delta's exports, and includes their definitions if those are new.
pub(super) fn emit(emitter: &mut Emitter<'_, '_, '_, '_>, added: &[Added<'_>]) -> Vec<Export> {
    let mut exports = Vec::new();
    for Added { symbol, id } in added {
        // A base patch already exports it.
        if emitter.base.provided(*id).is_some() {
            continue;
        }
        let (target, distance) = emitter.entity_place(*id, 0);
        let is_own = match target {
            Target::Symbol(_) => true,
            Target::Reference(index) => emitter.is_of_old_build(index),
        };
        if is_own && distance == 0 {
            let version = symbol.version.map(str::to_owned);
            exports.push(Export { name: symbol.name.to_owned(), version, target });
        }
    }
    exports
}
