//! The calls that go through an interface or a function value, as far as they can be told.
//!
//! The standard library's interfaces are left out, and so are those without a name. Through `error` and `io.Writer`,
//! nearly each function would reach each other.

use rustc_hash::FxHashMap;

use crate::arch;
use crate::descriptor::{Descriptor, Method};
use crate::link_map::{Id, Kind};
use crate::names;
use crate::program::Program;

/// Each caller with a function that it may call.
pub(crate) fn calls(program: &Program<'_, '_>) -> Vec<(Id, Id)> {
    [through_interfaces(program), through_values(program)].concat()
}

/// A call may reach each type that has all methods of the interface.
fn through_interfaces(program: &Program<'_, '_>) -> Vec<(Id, Id)> {
    let mut methods = FxHashMap::<&[u8], FxHashMap<Id, Method<'_>>>::default();
    for (id, _) in program.symbols().filter(|(_, symbol)| symbol.kind == Kind::Type) {
        for method in Descriptor::of(program, id).methods() {
            methods.entry(method.name).or_default().insert(id, method);
        }
    }
    let is_followed = |name: &str| !names::is_standard(name) && !name.starts_with("interface {");
    let mut found = Vec::new();
    for interface in program.map.interfaces.iter().filter(|own| is_followed(names::of_type(own.name))) {
        let with = |name: &str| methods.get(name.as_bytes());
        let rarest = interface
            .methods
            .iter()
            .map(|(name, ..)| with(name))
            .min_by_key(|types| types.map(FxHashMap::len));
        for kind in rarest.flatten().into_iter().flat_map(FxHashMap::keys) {
            let own = interface.methods.iter().map(|(name, signature, callers)| {
                Some((with(name)?.get(kind).filter(|method| method.fits(program, signature))?, callers))
            });
            for (method, callers) in own.collect::<Option<Vec<_>>>().unwrap_or_default() {
                found.extend(callers.iter().filter_map(|caller| Some((*caller, method.code[0]?))));
            }
        }
    }
    found
}

/// A function counts as calling those whose values it takes.
fn through_values(program: &Program<'_, '_>) -> Vec<(Id, Id)> {
    let mut found = Vec::new();
    for (id, symbol) in program.symbols().filter(|(_, symbol)| symbol.kind == Kind::Function) {
        let taken = symbol
            .references
            .iter()
            .filter(|own| own.field().is_some_and(|(at, _)| !arch::is_call(program.bytes(symbol), at)));
        for target in taken.map(|reference| reference.target) {
            let own = program.symbol(target);
            let behind = own.references.first().filter(|_| names::is_function_value(own.name));
            let function = behind.map_or(target, |reference| reference.target);
            let own = program.symbol(function);
            found.extend(
                (own.kind == Kind::Function && !names::is_standard(own.name)).then_some((id, function)),
            );
        }
    }
    found
}
