//! Finds the callers whose objects a fix moves between the stack and the heap.
//!
//! A caller keeps an object on its stack if no callee keeps its address. After a switch, a frame of the one build
//! calls functions of the other, which may keep it. So such a frame has to end first.

use std::collections::{BTreeMap, HashSet};

use super::pairs::Pairs;
use crate::arch;
use crate::link_map::{Id, Kind, Symbol};
use crate::names;
use crate::program::Program;

/// How the names of the runtime's functions that allocate begin.
const ALLOCATORS: [&str; 5] = ["newobject", "mallocgc", "make", "conv", "grow"];

/// What a function passes on, by the names of the functions that it calls.
#[derive(Default)]
pub(crate) struct Uses<'d> {
    /// How many addresses in its frame it takes before it calls each.
    addresses: BTreeMap<&'d str, usize>,
    /// How often it calls each allocator.
    allocations: BTreeMap<&'d str, usize>,
}

impl<'d> Uses<'d> {
    fn of(program: &Program<'_, 'd>, function: Id) -> Self {
        let symbol = program.symbol(function);
        Self::of_code(program.bytes(symbol), |field| {
            Some(program.symbol(symbol.reference_at(field)?.target).name)
        })
    }

    /// `callee` names what the field at an offset refers to.
    pub(crate) fn of_code(code: &[u8], callee: impl Fn(usize) -> Option<&'d str>) -> Self {
        let mut uses = Self::default();
        for (field, addresses) in arch::frame_addresses(code) {
            let name = field.and_then(&callee).map_or("", names::stem);
            *uses.addresses.entry(name).or_default() += addresses;
            let own = name.strip_prefix("runtime.").unwrap_or_default();
            if ALLOCATORS.iter().any(|start| own.starts_with(start)) {
                *uses.allocations.entry(name).or_default() += 1;
            }
        }
        uses
    }

    /// Whether `other` has an object on the heap that this has on its stack. The runtime allocates if it gets no buffer.
    pub(crate) fn keeps_more_than(&self, other: &Self) -> bool {
        let surplus = |own: &BTreeMap<&'d str, usize>, theirs: &BTreeMap<&'d str, usize>| -> Vec<&'d str> {
            own.iter()
                .filter(|(name, count)| *count > theirs.get(*name).unwrap_or(&0))
                .map(|(name, _)| *name)
                .collect()
        };
        let allocates = !surplus(&other.allocations, &self.allocations).is_empty();
        surplus(&self.addresses, &other.addresses)
            .iter()
            .any(|name| allocates || name.starts_with("runtime."))
    }
}

/// The functions of the old and of the new build that have to end before a switch to the other.
pub(super) fn find(pairs: &Pairs<'_, '_>, left: impl Iterator<Item = Id>) -> [Vec<Id>; 2] {
    let (old, new, replaced) = (pairs.old, pairs.new, pairs.replaced());
    let callers = [
        callers_of(old, replaced.iter().map(|(before, ..)| *before)),
        callers_of(new, replaced.iter().map(|(_, after, _)| *after)),
    ];
    let mut found = [Vec::new(), Vec::new()];
    for before in left {
        let symbol = old.symbol(before);
        let is_its = |(_, own): &(Id, &Symbol<'_>)| own.kind == Kind::Function && own.name == symbol.name;
        let after = replaced.iter().find(|(own, ..)| *own == before).map(|(_, after, _)| *after);
        // A closure without a partner is compared with the one that has its number.
        let after =
            after.or_else(|| new.namesake(symbol)).or_else(|| new.symbols().find(is_its).map(|(id, _)| id));
        let Some(after) = after else { continue };
        let (was, is) = (Uses::of(old, before), Uses::of(new, after));
        found[0].extend((callers[0].contains(&before) && was.keeps_more_than(&is)).then_some(before));
        found[1].extend((callers[1].contains(&after) && is.keeps_more_than(&was)).then_some(after));
    }
    found
}

/// The functions whose direct calls lead to any of these. A call through a pointer never gets an object on the stack.
fn callers_of(program: &Program<'_, '_>, functions: impl Iterator<Item = Id>) -> HashSet<Id> {
    let (mut open, mut found) = (functions.collect::<Vec<_>>(), HashSet::new());
    while let Some(id) = open.pop() {
        let callers = program.users(id).iter().filter(|user| program.symbol(**user).kind == Kind::Function);
        open.extend(callers.filter(|user| found.insert(**user)));
    }
    found
}
