//! Finds the callers whose objects a fix moves between the stack and the heap.
//!
//! A caller keeps an object on its stack if no callee keeps its address. After a switch, a frame of the one build
//! calls functions of the other, which may keep it. So such a frame has to end first.

use std::collections::BTreeMap;

use crate::arch;
use crate::link_map::Id;
use crate::names;
use crate::program::Program;

/// How the names of the runtime's functions that allocate begin.
const ALLOCATORS: [&str; 5] = ["newobject", "mallocgc", "make", "conv", "grow"];
/// Those that take a buffer for a result that doesn't escape.
const BUFFERED: [&str; 5] =
    ["runtime.concat", "runtime.slice", "runtime.stringto", "runtime.intstring", "runtime.makemap"];

/// What a function passes on, by the names of the functions that it calls.
#[derive(Default)]
pub(crate) struct Uses<'d> {
    /// How many addresses in its frame it takes before it calls each.
    addresses: BTreeMap<&'d str, usize>,
    /// How often it calls each.
    calls: BTreeMap<&'d str, usize>,
    /// How often it calls each allocator.
    allocations: BTreeMap<&'d str, usize>,
}

impl<'d> Uses<'d> {
    pub(super) fn of(program: &Program<'_, 'd>, function: Id) -> Self {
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
            *uses.calls.entry(name).or_default() += 1;
            if is_allocator(name) {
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
        // A further call has further operands, as for a new `select` or a new local map.
        let loses_buffer = |name: &str| {
            BUFFERED.iter().any(|start| name.starts_with(start))
                && self.calls.get(name) <= other.calls.get(name)
        };
        surplus(&self.addresses, &other.addresses).iter().any(|name| allocates || loses_buffer(name))
    }
}

pub(super) fn is_allocator(name: &str) -> bool {
    name.strip_prefix("runtime.").is_some_and(|name| ALLOCATORS.iter().any(|start| name.starts_with(start)))
}
