//! Attributes refusals to the compiler instrumentation that caused them.
//!
//! Sanitizers and coverage add unnamed or generated data to functions and files. Differences in
//! that data are not program changes. The only remedy is to build without the instrumentation.

use std::collections::BTreeMap;

use crate::equivalence::{Changed, Same};
use crate::names;
use crate::side::{EntityId, EntityKind, Side};
use suture_delta::refusal::{Refusal, RefusalCode};

/// Name prefixes of instrumentation symbols, each with the option that produces them.
const OWN_NAMES: [(&str, &str); 14] = [
    ("__asan", "-fsanitize=address"),
    ("___asan_", "-fsanitize=address"),
    ("__hwasan_", "-fsanitize=hwaddress"),
    ("__msan_", "-fsanitize=memory"),
    ("__ubsan_", "-fsanitize=undefined"),
    ("__sanitizer_cov_", "-fsanitize-coverage"),
    ("__sancov_", "-fsanitize-coverage"),
    ("__gcov", "--coverage"),
    ("llvm_gcov", "--coverage"),
    ("__llvm_gcov", "--coverage"),
    ("__llvm_prof", PROFILE),
    ("__llvm_prf_", PROFILE),
    ("__prof", PROFILE),
    ("__xray", "-fxray-instrument"),
];
const PROFILE: &str = "-fprofile-instr-generate (rustc: -C instrument-coverage)";
/// Sections of unnamed coverage counters.
const COUNTERS: [(&str, &str); 4] = [
    ("__llvm_prf_cnts", PROFILE),
    ("__llvm_prf_bits", PROFILE),
    ("__sancov_cntrs", "-fsanitize-coverage"),
    ("__sancov_guards", "-fsanitize-coverage"),
];
/// clang's prefix for unnamed tables, including those of `-fsanitize=address`.
const UNNAMED: &str = "__unnamed_";

/// Refuses changed functions with coverage counters, whose addresses differ in the process.
pub(super) fn counters(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Option<Refusal> {
    let build = same.new.build;
    let counters = |address: u64| {
        let section = build.section_at(address)?;
        COUNTERS.iter().find(|(name, _)| section.name == *name).map(|(_, option)| *option)
    };
    let has_counters = |id: EntityId| {
        let pieces = same.new.with_fragments(id).flat_map(|piece| same.new.code_fields(piece));
        pieces.into_iter().find_map(|field| counters(field.address))
    };
    if !build.sections().iter().any(|section| COUNTERS.iter().any(|(name, _)| section.name == *name)) {
        return None;
    }
    let found = changed.iter().find_map(|(_, new, _)| Some((*new, has_counters(*new)?)));
    found.map(|(new, option)| refusal(option, names::demangle(same.new.entity(new).name)))
}

/// Refuses a change of the jump tables of clang's CFI. The checks of new code would not fit the tables of the process.
pub(super) fn control_flow(same: &Same<'_, '_, '_>) -> Option<Refusal> {
    let (old, new) = (same.old.cfi_entries(), same.new.cfi_entries());
    // A check subtracts the address of one entry from the pointer, so the distances count too.
    let follows = |side: &Side<'_, '_>, entries: &[(EntityId, u64)], at: usize| {
        let before = at.checked_sub(1).map(|before| side.entity(entries[before].0));
        before.is_some_and(|before| before.address + before.size == side.entity(entries[at].0).address)
    };
    let is_kept = |at: &usize| {
        old.get(*at).zip(new.get(*at)).is_some_and(|((was, _), (is, _))| {
            same.pairs.new_of(*was) == Some(*is)
                && same.code_difference(*was, *is).is_none()
                && follows(same.old, &old, *at) == follows(same.new, &new, *at)
        })
    };
    let at = (0..old.len().max(new.len())).find(|at| !is_kept(at))?;
    let entry = new.get(at).map_or_else(|| same.old.entity(old[at].0), |(id, _)| same.new.entity(*id));
    let name = entry.names.iter().find(|name| !name.starts_with("__typeid_")).unwrap_or(&entry.name);
    Some(Refusal {
        message: "the fix changes the table of functions that -fsanitize=cfi-icall lets indirect calls reach"
            .to_owned(),
        help: "let the fix take the addresses of the same functions as before, or restart with the new build"
            .to_owned(),
        ..refusal("", names::demangle(name))
    })
}

pub(super) fn refusal(option: &str, symbol: String) -> Refusal {
    Refusal {
        code: RefusalCode::InstrumentedBuild,
        symbol,
        file: String::new(),
        line: 0,
        message: format!("{option} has given it data of its own, which is not the same in both builds"),
        help: format!("make both builds without {option}, or restart with the new build"),
    }
}

/// Replaces all refusals caused by an instrumentation with one that names it.
pub(super) fn name(same: &Same<'_, '_, '_>, refusals: &mut Vec<Refusal>) {
    if refusals.is_empty() {
        return;
    }
    let mut causes: BTreeMap<&str, String> = BTreeMap::new();
    refusals.retain(|refusal| {
        let Some(option) = cause(same, refusal) else { return true };
        causes.entry(option).or_insert_with(|| refusal.symbol.clone());
        false
    });
    let named = causes.into_iter().map(|(option, symbol)| refusal(option, symbol));
    let is_new = |one: &Refusal| refusals.iter().all(|known| known.message != one.message);
    let named: Vec<Refusal> = named.filter(is_new).collect();
    refusals.splice(0..0, named);
}

/// The instrumentation option that caused a refusal, if any.
fn cause(same: &Same<'_, '_, '_>, refusal: &Refusal) -> Option<&'static str> {
    use RefusalCode::{
        DataResized, InitChanged, InitialiserChanged, NoDebugInfo, UnownedBytes, UnresolvedReference,
    };
    if refusal.code == RefusalCode::InstrumentedBuild {
        return None;
    }
    if let Some(option) = option_of(&refusal.symbol) {
        return Some(option);
    }
    if refusal.code == UnownedBytes && refusal.symbol.starts_with(".data") {
        return any(same.new);
    }
    let is_of_data = matches!(refusal.code, DataResized | InitialiserChanged);
    let is_of_code = match refusal.code {
        InitChanged | NoDebugInfo => true,
        UnresolvedReference => refusal.message.contains("without a name"),
        _ => false,
    };
    if is_of_data {
        let is_unnamed = refusal.symbol.starts_with(UNNAMED);
        return has_sanitizer(same.new).filter(|_| is_unnamed);
    }
    let is_it = |side: &Side<'_, '_>, id: EntityId| {
        side.entity(id).kind == EntityKind::Function
            && names::demangle(side.entity(id).name) == refusal.symbol
    };
    let function = |side: &Side<'_, '_>| (0..side.entities.len() as EntityId).find(|id| is_it(side, *id));
    let called = |side: &Side<'_, '_>| function(side).and_then(|id| instrumentation(side, id));
    if is_of_code { called(same.new).or_else(|| called(same.old)) } else { None }
}

/// The instrumentation of a function, recognised by the symbols that it refers to.
pub(super) fn instrumentation(side: &Side<'_, '_>, function: EntityId) -> Option<&'static str> {
    let fields = side.code_fields(function);
    let symbols = fields.iter().filter_map(|field| side.build.symbols().get(field.symbol? as usize));
    symbols.into_iter().find_map(|symbol| option_of(symbol.name))
}

/// The instrumentation of a build whose data may have no names.
fn any(side: &Side<'_, '_>) -> Option<&'static str> {
    side.build.symbols().iter().find_map(|symbol| option_of(symbol.name))
}

fn has_sanitizer(side: &Side<'_, '_>) -> Option<&'static str> {
    let registers = |name: &str| name.starts_with("__asan_register");
    let found = side.build.symbols().iter().find(|symbol| registers(symbol.name));
    found.and_then(|symbol| option_of(symbol.name))
}

fn option_of(name: &str) -> Option<&'static str> {
    OWN_NAMES.iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, option)| *option)
}
