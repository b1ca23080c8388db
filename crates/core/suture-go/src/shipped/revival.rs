//! Finds the types of a fix in a shipped program whose twin is partial. The other packages have types and methods too.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use suture_delta::refusal::RefusalCode;

use crate::abi::name_in;
use crate::analysis::reach;
use crate::bytes::Reader;
use crate::changes::{Changes, RESTART, Revived};
use crate::descriptor::{Descriptor, Method, NAME};
use crate::link_map::{Form, Id, Kind};
use crate::module::{NONE, rest};
use crate::program::Program;

/// The first bytes of a type hold its size, its hash and its kind.
type Head = [u8; 24];

/// Lets new code use the descriptors that the process has. A second one would be another type.
pub(super) fn adopt(changes: &mut Changes<'_, '_>) {
    let (old, new, process) = (changes.pairs.old, changes.pairs.new, changes.process);
    let mut wanted = FxHashMap::<Head, Vec<Id>>::default();
    changes.revived.clear();
    let in_reach = in_reach(changes);
    for (id, symbol) in new.symbols().filter(|(_, symbol)| symbol.kind == Kind::Type) {
        let Some(old_type) = old.namesake(symbol).filter(|_| changes.is_there(id)) else {
            new.bytes(symbol)
                .first_chunk()
                .into_iter()
                .for_each(|head| wanted.entry(*head).or_default().push(id));
            continue;
        };
        let mut before = Descriptor::of(old, old_type).methods();
        for new in Descriptor::of(new, id).methods().into_iter().filter(|_| in_reach.contains(&id)) {
            let Some(old) = before.iter().position(|own| own.name == new.name).map(|at| before.remove(at))
            else {
                continue;
            };
            if is_dropped(process, process.symbol(old_type).address + old.offset as u64, &new) {
                changes.revived.push(Revived { old_type, old, new });
            }
        }
    }
    for (id, address) in search(new, process, &wanted) {
        changes.found.insert(id, address);
        let methods = Descriptor::of(new, id).methods();
        // The twin also has the types of functions that the program has only inlined.
        let is_carried = |user: &Id| in_reach.contains(user) && new.symbol(*user).kind != Kind::Type;
        let is_of_fix = old.namesake(new.symbol(id)).is_none() || new.users(id).iter().any(is_carried);
        if let Some(method) =
            methods.iter().find(|own| is_of_fix && is_dropped(process, address + own.offset as u64, own))
        {
            let message = format!(
                "the program has this type without its method {}, which the fix may need",
                String::from_utf8_lossy(method.name)
            );
            changes.refusals.push(new.refusal(id, RefusalCode::UnresolvedReference, &message, RESTART));
        }
    }
}

/// The symbols that the delta may bring, and all types that they lead to. Only those can newly get into an interface.
/// The twin keeps methods of other types too, for its copies of functions that the program has only inlined.
fn in_reach(changes: &Changes<'_, '_>) -> BTreeSet<Id> {
    let new = changes.pairs.new;
    let functions = changes.replaced.iter().map(|(_, after, _)| *after);
    let values = changes.errors.iter().map(|error| error.itab);
    let roots = functions.chain(changes.overwritten.iter().map(|(_, after)| *after));
    let is_followed =
        |id: &Id| matches!(new.symbol(*id).kind, Kind::Type | Kind::Itab) || !changes.is_there(*id);
    reach(roots.chain(changes.hooks.into_iter().flatten()).chain(values), usize::MAX, |id| {
        new.symbol(id).references.iter().map(|reference| reference.target).filter(is_followed)
    })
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
    let hashes: rustc_hash::FxHashSet<_> =
        wanted.keys().filter_map(|head| Reader::at(head, 16).u32()).collect();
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
