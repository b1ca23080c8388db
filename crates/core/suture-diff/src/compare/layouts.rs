//! Checks that new code can use the data that old code has left in memory.

use std::collections::{BTreeMap, BTreeSet};

use suture_elf::debug::{DebugError, DebugInfo};

use super::transient::{Life, Search, Transient};
use crate::classify::{COMPATIBLE, TRANSIENT};
use crate::debug_pair::Debug;
use crate::equivalence::{Changed, Same};
use crate::options::Options;
use crate::pairs::Pairs;
use crate::referent::{self, Meaning};
use crate::side::EntityId;
use crate::types::{self, FunctionPair, LayoutChange, LayoutChangeKind, Variables};
use suture_delta::refusal::{Refusal, RefusalCode};

/// The result of the layout comparison.
#[derive(Debug, Default)]
pub(super) struct Layouts {
    pub(super) refusals: Vec<Refusal>,
    /// Changes that are accepted, each with the reason.
    pub(super) notes: Vec<String>,
    /// The types whose live values the hooks convert.
    pub(super) converted: Vec<String>,
    pub(super) transient: Transient,
    /// The changed types that are transient, or whose cause is refused. Their tables of methods add nothing.
    pub(super) settled: BTreeSet<String>,
}

/// Compares the layouts of all types that changed and new functions and changed objects (pairs of
/// old and new) deal with.
pub(super) fn compare<'a>(
    same: &'a Same<'a, '_, '_>,
    changed: &[Changed],
    objects: &[(EntityId, EntityId)],
    options: &Options,
) -> Layouts {
    let mut found = Layouts::default();
    if changed.is_empty() {
        return found;
    }
    let Debug { old: Some(old), new: Some(new) } = same.debug else {
        found.refusals.push(unknown("", "a build has no debug information that can be read"));
        return found;
    };
    for (which, debug) in [("old", old), ("new", new)] {
        if debug.is_empty() {
            found.refusals.push(unknown("", &format!("the {which} build has no debug information")));
            return found;
        }
    }
    let address = |id: EntityId| same.new.entity(id).address;
    // `this`-adjusting thunks have no debug entry. Code without a symbol size is hand-written and
    // has no types.
    let has_types = |(_, id, _): &&Changed| {
        let entity = same.new.entity(*id);
        entity.is_measured && !crate::names::is_thunk(entity.name)
    };
    for (was, is, _) in changed.iter().filter(has_types) {
        let sides = [("old", old, same.old.entity(*was).address), ("new", new, address(*is))];
        let what =
            sides.into_iter().find_map(|(which, debug, address)| why_types_unknown(which, debug, address));
        found.refusals.extend(what.map(|what| unknown(same.new.entity(*is).name, &what)));
    }
    found.refusals.extend(coroutines(same, changed));
    let mut functions: Vec<FunctionPair> = changed
        .iter()
        .map(|(old, new, _)| FunctionPair { old: Some(same.old.entity(*old).address), new: address(*new) })
        .collect();
    functions.extend(new_functions(same.pairs, same).map(|id| FunctionPair { old: None, new: address(id) }));
    let place = |(o, n): &(EntityId, EntityId)| (same.old.entity(*o).address, address(*n));
    let mut variables = live_variables(same, changed);
    variables.objects.extend(objects.iter().map(place));
    let now = |name: &str| same.pairs.renumbered(name);
    let compared = types::compare_layouts((old, new), &functions, &variables, &now, &same.pairs.units);
    if let Err(error) =
        compared.and_then(|all| found.judge(all, Search::new(same, [old, new]), same, options))
    {
        found.refusals.push(unknown("", &format!("the debug information can't be read: {error}")));
    }
    found
}

/// The reason why type information is missing for the function at `address`, if it is.
fn why_types_unknown(which: &str, debug: &DebugInfo<'_>, address: u64) -> Option<String> {
    if matches!(debug.knows_types_at(address), Ok(true)) {
        return None;
    }
    let unit = debug.unit_at(address).and_then(|unit| debug.unit_name(unit));
    Some(match unit.filter(|unit| !unit.is_empty()) {
        Some(unit) => {
            format!(
                "in the {which} build the debug information of {unit} does not describe the types that it uses"
            )
        }
        None => format!("in the {which} build its source file was compiled without debug information"),
    })
}

/// Refuses changed C++ coroutines. A suspended one stores its resume point as a number that the
/// debug information does not describe.
fn coroutines<'a>(same: &'a Same<'_, '_, '_>, changed: &'a [Changed]) -> impl Iterator<Item = Refusal> + 'a {
    let is_resumed = |id: &EntityId| same.new.entity(*id).name.ends_with(".resume");
    changed.iter().filter(move |(_, new, _)| is_resumed(new)).map(|(_, new, _)| Refusal {
        code: RefusalCode::TypeLayoutChanged,
        symbol: crate::names::demangle(same.new.entity(*new).name),
        file: String::new(),
        line: 0,
        message: "it is a coroutine, and the resume points of started instances can't be determined"
            .to_owned(),
        help: "change what it calls and leave the coroutine as it is, or restart with the new build"
            .to_owned(),
    })
}

fn new_functions(pairs: &Pairs, same: &Same<'_, '_, '_>) -> impl Iterator<Item = EntityId> {
    (0..same.new.entities.len() as EntityId).filter(|id| {
        let entity = same.new.entity(*id);
        entity.kind == crate::side::EntityKind::Function
            && entity.parent.is_none()
            && pairs.old_of(*id).is_none()
    })
}

/// The live variables that changed or new functions refer to.
fn live_variables(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Variables {
    let functions = changed.iter().map(|(_, new, _)| *new).chain(new_functions(same.pairs, same));
    let pieces = functions.flat_map(|function| same.new.with_fragments(function));
    let fields = pieces.flat_map(|piece| same.new.code_fields(piece));
    let (mut objects, mut thread_locals) = (BTreeSet::new(), BTreeSet::new());
    for field in fields {
        match referent::referent_through_got(same.new, &field) {
            Some(Meaning::Entity(id, _)) if same.new.entity(id).writable => {
                let new = same.new.entity(id);
                // A size change is refused separately.
                let old =
                    same.pairs.old_of(id).map(|old| same.old.entity(old)).filter(|old| old.size == new.size);
                objects.extend(old.map(|old| (old.address, new.address)));
            }
            Some(Meaning::Tls(at, _)) => {
                let old = same.pairs.old_tls_of(at).and_then(|old| same.old.tls.get(old));
                thread_locals.extend(old.zip(same.new.tls.get(at)).map(|(o, n)| (o.offset, n.offset)));
            }
            _ => {}
        }
    }
    Variables { objects: objects.into_iter().collect(), thread_locals: thread_locals.into_iter().collect() }
}

impl Layouts {
    /// Accepts the transient types, and tells the causes among the live ones.
    fn judge(
        &mut self,
        changes: Vec<LayoutChange>,
        mut search: Search<'_, '_, '_>,
        same: &Same<'_, '_, '_>,
        options: &Options,
    ) -> Result<(), DebugError> {
        let (mut live, mut transient, mut holders) = (Vec::new(), Vec::new(), BTreeMap::new());
        for change in changes {
            let name = &change.type_name;
            let is_decided =
                options.converted_types.contains(name) || options.compatible_types.contains_key(name);
            match if is_decided { Life::Live(None) } else { search.life_of(&change)? } {
                Life::Transient => transient.push(change),
                Life::Live(holder) => {
                    holders.extend(holder.map(|holder| (name.clone(), holder)));
                    live.push(change);
                }
            }
        }
        self.transient = search.found;
        self.notes.extend(
            super::causes::innermost(&transient)
                .iter()
                .map(|change| format!("type {}: {}; {TRANSIENT}", change.type_name, change.description)),
        );
        self.settled.clone_from(&self.transient.types);
        // An author who decides on types has to name each.
        if options.converted_types.is_empty() && options.compatible_types.is_empty() {
            self.settled.extend(live.iter().map(|change| change.type_name.clone()));
            live = super::causes::innermost(&live);
        }
        for change in &live {
            self.add(change, holders.get(&change.type_name), same, options);
        }
        Ok(())
    }

    fn add(
        &mut self,
        change: &LayoutChange,
        holder: Option<&String>,
        same: &Same<'_, '_, '_>,
        options: &Options,
    ) {
        let name = &change.type_name;
        if options.converted_types.contains(name) && super::emission::has_apply_hook(same) {
            self.converted.push(name.clone());
            self.notes
                .push(format!("type {name}: {}; the patch's hooks convert what lives", change.description));
            return;
        }
        let reason = options.compatible_types.get(name);
        if let Some(reason) = reason.filter(|_| change.keeps_places) {
            self.notes.push(format!("type {name}: {}; {COMPATIBLE}: {reason}", change.description));
            return;
        }
        let (meaning, mut help) = match change.kind {
            LayoutChangeKind::Layout => (
                "new code would misread live objects in the process",
                format!(
                    "keep the layout and put new fields into shadow variables, or convert live objects in a \
                     suture_pre_apply hook and say --type '{name}=hooks', or restart with the new build"
                ),
            ),
            LayoutChangeKind::EnumValue => (
                "what the process has stored has another meaning for new code",
                format!(
                    "give the constant a value that was free, or convert live objects in a suture_pre_apply hook \
                     and say --type '{name}=hooks', or restart with the new build"
                ),
            ),
        };
        if change.keeps_places {
            help += "; if new code can use old objects as they are, say --type '";
            help += name;
            help += "=compatible: REASON'";
        } else if reason.is_some() {
            help += "; it can't be called compatible, for its size or the place of a member changes";
        }
        let holder = holder.map_or_default(|holder| format!(" ({holder})"));
        self.refusals.push(Refusal {
            code: RefusalCode::TypeLayoutChanged,
            symbol: name.clone(),
            file: change.file.clone(),
            line: change.line,
            message: format!("{}: {meaning}{holder}", change.description),
            help,
        });
    }
}

fn unknown(symbol: &str, message: &str) -> Refusal {
    Refusal {
        code: RefusalCode::NoDebugInfo,
        symbol: crate::names::demangle(symbol),
        file: String::new(),
        line: 0,
        message: format!("{message}, so that changed layouts would go unseen"),
        help: "compile with -g (rustc: -C debuginfo=2), and don't strip the builds that are compared"
            .to_owned(),
    }
}
