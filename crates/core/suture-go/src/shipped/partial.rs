//! Refuses what a fix needs of the functions that the twin lacks, or does to them.
//!
//! These are the checks that need machine code. The builder checks in the source that those functions have compiled in nothing that changes.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};
use suture_delta::old_state::UNKNOWN_CALLERS;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_elf::SymbolKind;

use super::{Shipped, revival};
use crate::changes::{Changes, RESTART};
use crate::link_map::{Id, Kind};
use crate::names;
use crate::program::refusal;

/// With one of these, the linker keeps every exported method.
const METHOD_LOOKUPS: [&str; 2] = ["reflect.Value.Method", "reflect.Value.MethodByName"];

pub(super) fn adopt(shipped: &Shipped<'_, '_>, changes: &mut Changes<'_, '_>) {
    let (old, placement) = (changes.pairs.old, &shipped.placement);
    let mut refusals = [inlined(shipped, changes), left_behind(shipped, changes)].concat();
    // The twin has copies of functions that the program has only inlined.
    changes.replaced.retain(|(id, ..)| !placement.absent.contains(id));
    changes.old_code.retain(|(id, _)| !placement.absent.contains(id));
    changes.awaited[0].retain(|id, _| !placement.absent.contains(id));
    let touched: BTreeSet<_> =
        changes.old_code.iter().map(|(id, _)| id).chain(changes.awaited[0].keys()).collect();
    for id in touched.into_iter().filter(|id| !placement.is_proven(**id)) {
        let message = "the program has other code for it than its published source gives";
        refusals.push(old.refusal(*id, RefusalCode::UnlikeBuilds, message, RESTART));
    }
    if changes.refusals.is_empty()
        && refusals.is_empty()
        && changes.replaced.is_empty()
        && changes.overwritten.is_empty()
    {
        let help = "check that the program links the fixed code";
        refusals.push(refusal(
            "",
            RefusalCode::NoDifference,
            "the program has none of the changed functions",
            help,
        ));
    }
    if !refusals.is_empty() {
        changes.refusals.retain(|known| known.code != RefusalCode::NoDifference);
    }
    changes.refusals.extend(refusals);
    changes.notes.push(UNKNOWN_CALLERS.to_owned());
    find_variables(changes);
    revival::adopt(changes, placement);
}

/// A profile lets the compiler inline functions that are otherwise too large.
fn inlined(shipped: &Shipped<'_, '_>, changes: &Changes<'_, '_>) -> Vec<Refusal> {
    let (old, program) = (changes.pairs.old, &shipped.program);
    // A function that the fix merely stops using has not changed.
    let edited =
        changes.old_code.iter().map(|(id, _)| *id).filter(|id| changes.pairs.left_behind(*id) != Some(None));
    let mut edited: FxHashMap<_, _> = edited.filter_map(|id| Some((old.function(id)?.name(), id))).collect();
    let mut refusals = Vec::new();
    for caller in shipped.placement.unproven.iter().filter_map(|entry| program.module.function(*entry)) {
        for id in caller.inlined_names(program.build).filter_map(|name| edited.remove(name)) {
            let message = format!("it is inlined into {}, which can't be rebuilt", caller.name());
            refusals.push(old.refusal(id, RefusalCode::UnlikeBuilds, &message, RESTART));
        }
    }
    refusals
}

/// A changed function whose old entry stays is replaced by way of its callers, so all of them must be known.
fn left_behind(shipped: &Shipped<'_, '_>, changes: &Changes<'_, '_>) -> Vec<Refusal> {
    let (old, program) = (changes.pairs.old, &shipped.program);
    let left = changes.old_code.iter().filter_map(|(id, _)| Some((*id, changes.pairs.left_behind(*id)??)));
    let mut left: FxHashMap<_, _> =
        left.filter_map(|(id, why)| Some((shipped.placement.address(id)?, (id, why)))).collect();
    let is_public =
        |_: &u64, (id, _): &mut (Id, _)| old.symbol(*id).is_named && names::is_exported(old.symbol(*id).name);
    let mut used: Vec<_> = left.extract_if(is_public).map(|(_, found)| found).collect();
    for entry in
        shipped.placement.unproven.iter().take_while(|_| !left.is_empty()).copied().collect::<Vec<_>>()
    {
        let len = program.module.function(entry).map_or(0, |function| function.len());
        let code = program.build.read(entry, len.into()).unwrap_or_default();
        used.extend(crate::arch::possible_targets(code, entry).filter_map(|target| left.remove(&target)));
    }
    used.sort_by_key(|(id, _)| *id);
    let refused = used.into_iter().map(|(id, why)| {
        let message = format!("it {}, and a package that can't be rebuilt may use it", why.cause());
        old.refusal(id, RefusalCode::UnresolvedReference, &message, RESTART)
    });
    refused.collect()
}

/// The linker drops a method that no interface call asks for, also from the types of the other packages.
pub(super) fn new_calls(
    shipped: &Shipped<'_, '_>,
    changes: &Changes<'_, '_>,
    carried: &[Id],
) -> Vec<Refusal> {
    let (old, new) = (changes.pairs.old, changes.pairs.new);
    let methods = old.map.interfaces.iter().flat_map(|interface| &interface.methods);
    let called =
        methods.filter(|(.., callers)| callers.iter().any(|caller| shipped.placement.is_proven(*caller)));
    let called: FxHashSet<_> = called.map(|(name, signature, _)| (*name, *signature)).collect();
    let mut refusals = Vec::new();
    for (name, signature, callers) in new.map.interfaces.iter().flat_map(|interface| &interface.methods) {
        let is_kept = called.contains(&(*name, *signature));
        if let Some(caller) = callers.iter().find(|caller| !is_kept && carried.contains(caller)) {
            let message = format!(
                "it calls {name} through an interface, and the linker may have dropped that method from types that can't be rebuilt"
            );
            refusals.push(new.refusal(*caller, RefusalCode::UnresolvedReference, &message, RESTART));
        }
    }
    for lookup in METHOD_LOOKUPS
        .into_iter()
        .filter(|name| old.find(name, false).is_none_or(|id| !shipped.placement.is_proven(id)))
    {
        if let Some(user) =
            new.find(lookup, false).and_then(|id| new.users(id).iter().find(|user| carried.contains(user)))
        {
            let message = "it looks methods up by reflection, and the linker may have dropped them from types that can't be rebuilt";
            refusals.push(new.refusal(*user, RefusalCode::UnresolvedReference, message, RESTART));
        }
    }
    refusals
}

/// The symbol table has the variables that only the other packages use.
fn find_variables(changes: &mut Changes<'_, '_>) {
    let new = changes.pairs.new;
    let wanted = new
        .symbols()
        .filter(|(id, symbol)| symbol.kind == Kind::Variable && symbol.is_named && !changes.is_there(*id));
    let wanted: FxHashMap<_, _> =
        wanted.map(|(id, symbol)| ((symbol.name, u64::from(symbol.size)), id)).collect();
    for symbol in changes.process.build.symbols().iter().filter(|symbol| symbol.kind == SymbolKind::Object) {
        changes.found.extend(wanted.get(&(symbol.name, symbol.size)).map(|id| (*id, symbol.address)));
    }
}

/// Old and new code would use different copies of a variable that the process has and the delta brings too.
pub(super) fn second_copies(
    shipped: &Shipped<'_, '_>,
    changes: &Changes<'_, '_>,
    carried: &[Id],
) -> Vec<Refusal> {
    let (old, new, program) = (changes.pairs.old, changes.pairs.new, &shipped.program);
    let is_stripped = program.build.symbols().iter().all(|symbol| symbol.name != "runtime.firstmoduledata");
    let packages = std::cell::LazyCell::new(|| {
        let unproven = shipped.placement.unproven.iter().filter_map(|entry| program.module.function(*entry));
        let unproven = unproven.filter(|function| !function.is_generated());
        let unproven: FxHashSet<_> = unproven.map(|function| names::package(function.name())).collect();
        let rebuilt = old.symbols().map(|(_, symbol)| names::package(symbol.name));
        rebuilt.filter(|package| !unproven.contains(package)).collect::<FxHashSet<_>>()
    });
    let may_exist = |id: &&Id| {
        let symbol = new.symbol(**id);
        let package = names::package(symbol.name);
        let is_of_hooks = || {
            new.hooks.runner.is_some_and(|[variable, _]| names::package(new.symbol(variable).name) == package)
        };
        // Only its own package can name an unexported variable.
        let is_private = || !names::is_exported(symbol.name) && packages.contains(package) || is_of_hooks();
        symbol.kind == Kind::Variable
            && symbol.is_named
            && symbol.size > 0
            && (old.namesake(symbol).is_some() || !shipped.is_whole() && is_stripped && !is_private())
    };
    let message = "the program may have this variable, but no rebuilt code shows where";
    let overwritten = changes.overwritten.iter().map(|(_, id)| id).filter(|id| !changes.is_there(**id));
    let refused = carried.iter().filter(may_exist).chain(overwritten);
    refused.map(|id| new.refusal(*id, RefusalCode::UnresolvedReference, message, RESTART)).collect()
}
