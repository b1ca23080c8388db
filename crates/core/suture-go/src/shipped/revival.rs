//! Finds the types of a fix in a shipped program whose twin is partial. The other packages have types and methods too.

use rustc_hash::{FxHashMap, FxHashSet};
use suture_delta::refusal::RefusalCode;
use suture_flow::reach;

use super::placement::Placement;
use crate::abi::name_in;
use crate::bytes::Reader;
use crate::changes::{Changes, RESTART, Revived};
use crate::descriptor::{Descriptor, Method, NAME};
use crate::link_map::{Form, Id, Kind};
use crate::module::{NONE, rest};
use crate::program::Program;

/// The first bytes of a type hold its size, its hash and its kind.
type Head = [u8; 24];

/// Lets new code use the descriptors that the process has. A second one would be another type.
pub(super) fn adopt(changes: &mut Changes<'_, '_>, placement: &Placement) {
    let (old, new) = (changes.pairs.old, changes.pairs.new);
    let mut wanted = FxHashMap::<Head, Vec<Id>>::default();
    for (id, symbol) in
        new.symbols().filter(|(id, symbol)| symbol.kind == Kind::Type && !changes.is_there(*id))
    {
        new.bytes(symbol)
            .first_chunk()
            .into_iter()
            .for_each(|head| wanted.entry(*head).or_default().push(id));
    }
    changes.found.extend(search(new, changes.process, &wanted));

    // These types have each method that the program can call, because its own link has seen them get into an interface.
    let proven = old.map.conversions.iter().filter(|[user, _]| placement.is_proven(*user));
    let complete = reach(proven.map(|[_, kind]| *kind), usize::MAX, |id| inner_types(old, id));
    let is_complete = |id: Id| old.namesake(new.symbol(id)).is_some_and(|own| complete.contains(&own));
    let mut conversions = FxHashMap::<_, Vec<_>>::default();
    new.map.conversions.iter().for_each(|[user, kind]| conversions.entry(*user).or_default().push(*kind));

    let functions = changes.replaced.iter().map(|(_, after, _)| *after);
    let mut open: Vec<_> = functions.chain(changes.hooks.into_iter().flatten()).collect();
    let (mut carried, mut converted) = (FxHashSet::default(), FxHashSet::default());
    changes.revived.clear();
    while let Some(id) = open.pop() {
        if !carried.insert(id) {
            continue;
        }
        let mut needed: Vec<_> = new.symbol(id).references.iter().map(|reference| reference.target).collect();
        let mut types = conversions.remove(&id).unwrap_or_default();
        while let Some(kind) = types.pop() {
            if !is_complete(kind) && converted.insert(kind) {
                types.extend(inner_types(new, kind));
                needed.extend(revive(changes, kind));
            }
        }
        open.extend(needed.into_iter().filter(|id| !changes.is_there(*id)));
    }
}

/// The type of an itab, or the types of the fields and elements that reflection can take out of a value.
fn inner_types(program: &Program<'_, '_>, id: Id) -> Vec<Id> {
    let symbol = program.symbol(id);
    let methods = if symbol.kind == Kind::Type { Descriptor::of(program, id).methods() } else { Vec::new() };
    let end = methods.first().map_or(usize::MAX, |method| method.offset);
    let inner =
        symbol.references.iter().filter(|own| own.form == Form::Address && (own.offset as usize) < end);
    inner.map(|own| own.target).filter(|id| program.symbol(*id).kind == Kind::Type).collect()
}

/// Fills in the methods that the process lacks of a type which the fix puts into an interface. Returns their parts.
fn revive(changes: &mut Changes<'_, '_>, id: Id) -> Vec<Id> {
    let (old, new, process) = (changes.pairs.old, changes.pairs.new, changes.process);
    let Some((_, address)) = changes.address(id).filter(|_| new.symbol(id).kind == Kind::Type) else {
        return Vec::new();
    };
    let old_type = old.namesake(new.symbol(id)).filter(|own| process.symbol(*own).address == address);
    let mut before = old_type.map_or_default(|own| Descriptor::of(old, own).methods());
    let mut parts = Vec::new();
    for method in Descriptor::of(new, id).methods() {
        let known = before.iter().position(|own| own.name == method.name).map(|at| before.remove(at));
        match old_type.zip(known) {
            Some((old_type, old)) if is_dropped(process, address + old.offset as u64, &method) => {
                parts.extend([method.signature, method.code[0], method.code[1]].into_iter().flatten());
                changes.revived.push(Revived { old_type, old, new: method });
            }
            None if old_type.is_none() && is_dropped(process, address + method.offset as u64, &method) => {
                let message = format!(
                    "the program has this type without its method {}, which the fix may need",
                    String::from_utf8_lossy(method.name)
                );
                changes.refusals.push(new.refusal(id, RefusalCode::UnresolvedReference, &message, RESTART));
                break;
            }
            _ => {}
        }
    }
    parts
}

/// Whether the record at an address lacks a part of a method.
fn is_dropped(process: &Program<'_, '_>, record: u64, method: &Method<'_>) -> bool {
    let parts = [method.signature, method.code[0], method.code[1]];
    (1..)
        .zip(parts)
        .any(|(index, part)| part.is_some() && rest(process.build, record + 4 * index).u32() == Some(NONE))
}

fn search(
    new: &Program<'_, '_>,
    process: &Program<'_, '_>,
    wanted: &FxHashMap<Head, Vec<Id>>,
) -> Vec<(Id, u64)> {
    let (types, mut found) = (&process.module.types, Vec::new());
    let hashes: FxHashSet<_> = wanted.keys().filter_map(|head| Reader::at(head, 16).u32()).collect();
    for section in process.build.sections().iter().filter(|own| own.is_loaded() && own.address < types.end) {
        let places =
            (0..section.data.len()).step_by(8).map(|offset| (offset, section.address + offset as u64));
        for (offset, address) in
            places.skip_while(|(_, at)| *at < types.start).take_while(|(_, at)| *at < types.end)
        {
            let Some(head) = section.data[offset..].first_chunk::<24>() else { break };
            if !Reader::at(head, 16).u32().is_some_and(|hash| hashes.contains(&hash)) {
                continue;
            }
            let name = process.module.linked(process.build, address + NAME as u64, Form::FromTypes);
            let name = name.and_then(|name| name_in(rest(process.build, name).0));
            let alike = wanted
                .get(head)
                .into_iter()
                .flatten()
                .filter(|id| Descriptor::of(new, **id).name(NAME) == name);
            found.extend(alike.map(|id| (*id, address)));
        }
    }
    found
}
