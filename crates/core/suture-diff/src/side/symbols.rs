//! Reads functions, objects, exports and thread-local variables from the symbol tables.

use std::collections::BTreeMap;

use suture_elf::{Build, Import, Section, Slot, Symbol, SymbolKind};

use super::{EntityKind, Placed, TlsVariable, labels};
use crate::names;

pub(super) fn exported<'d>(build: &Build<'d>) -> BTreeMap<Import<'d>, u64> {
    let symbols = (0..).zip(build.dynamic_symbols());
    let defined = symbols.filter(|(_, symbol)| symbol.section.is_some() && !symbol.local);
    defined.filter_map(|(index, symbol)| Some((build.import(index)?, symbol.address))).collect()
}

pub(super) fn tls_variables<'d>(build: &Build<'d>) -> Vec<TlsVariable<'d>> {
    let mut variables: Vec<_> = build
        .symbols()
        .iter()
        .filter(|symbol| {
            symbol.kind == SymbolKind::Tls && symbol.section.is_some() && !symbol.name.is_empty()
        })
        .map(|s| TlsVariable { name: s.name, file: s.file, offset: s.address, size: s.size })
        .collect();
    variables.sort_by_key(|variable| (variable.offset, variable.name));
    variables.dedup_by_key(|variable| (variable.offset, variable.name));
    variables
}

/// The symbols of functions and objects, as the compiler meant them.
pub(super) fn placed(build: &Build<'_>) -> Vec<Placed> {
    let is_loaded = |section: u32| build.sections().get(section as usize).is_some_and(Section::is_loaded);
    let place = |index: &u32| {
        let symbol = build.symbols()[*index as usize];
        // Data of no size is a label: where something begins or ends.
        let is_label =
            symbol.kind == SymbolKind::Object && symbol.size == 0 || names::is_of_linker(symbol.name);
        if !symbol.section.is_some_and(is_loaded) || symbol.name.is_empty() || is_label {
            return None;
        }
        let (address, kind) = meant(build, &symbol)?;
        Some(Placed { address, kind, size: std::cmp::Reverse(symbol.size), index: *index })
    };
    let mut placed: Vec<Placed> = build.symbols_by_address().iter().filter_map(place).collect();
    placed.sort_unstable();
    placed.extend(labels::functions(build, &placed));
    placed.sort_unstable();
    placed
}

/// The address and kind of a symbol's entity, or `None` for a PLT stub.
///
/// lld turns an address-taken IFUNC symbol into a plain function at its stub. The stub's slot gives
/// the resolver.
fn meant(build: &Build<'_>, symbol: &Symbol<'_>) -> Option<(u64, EntityKind)> {
    let address = symbol.address;
    match symbol.kind {
        SymbolKind::IndirectFunction => Some((address, EntityKind::Resolver)),
        SymbolKind::Function => match build.stub(address).and_then(|slot| build.slot(slot)) {
            None if build.section_at(address).is_some_and(Section::is_linkage_table) => None,
            None => Some((address, EntityKind::Function)),
            Some(Slot::Resolver(resolver)) => Some((resolver, EntityKind::Resolver)),
            Some(_) => None,
        },
        _ => Some((address, EntityKind::Object)),
    }
}
