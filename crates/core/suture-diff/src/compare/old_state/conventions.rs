//! The registers in which values of a type are passed (psABI x86-64, 3.2.3).

use std::collections::BTreeSet;

use suture_elf::debug::{DebugInfo, EntryId, MemberPosition, Shape};

use super::program::Program;
use crate::arch::Register;
use crate::side::EntityId;
use crate::types::bare;

/// `DW_ATE_complex_float` and `DW_ATE_float`.
const FLOAT_ENCODINGS: [u8; 2] = [3, 4];
/// A longer value is passed in memory, in bytes.
const LEN_MAX: u64 = 16;
/// Ends the walk through damaged debug information.
const TYPES_MAX: u32 = 1024;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Scalar {
    start: u64,
    end: u64,
    is_float: bool,
}

/// The numbers and pointers in a value.
#[derive(Default)]
struct Layout {
    scalars: BTreeSet<Scalar>,
    has_array: bool,
    types: u32,
}

impl Layout {
    /// `None` if the value is passed in memory, or its type is unknown.
    fn of(debug: &DebugInfo<'_>, of: Option<EntryId>) -> Option<Self> {
        let mut layout = Self::default();
        layout.add(debug, of, 0)?;
        Some(layout)
    }

    /// Returns the end of the part that it has added.
    fn add(&mut self, debug: &DebugInfo<'_>, of: Option<EntryId>, start: u64) -> Option<u64> {
        self.types = Some(self.types + 1).filter(|count| *count <= TYPES_MAX)?;
        let end_of = |len| start.checked_add(len).filter(|end| *end <= LEN_MAX);
        let (len, is_float) = match &*debug.shape(bare(debug, of).ok()??).ok()? {
            Shape::Base { size, encoding, .. } => (*size, FLOAT_ENCODINGS.contains(encoding)),
            Shape::Enumeration(own) => (own.size, false),
            Shape::Array { element, counts } => {
                self.has_array = true;
                let count = counts.iter().fold(1, |all: u64, count| all.saturating_mul(count.unwrap_or(0)));
                return (0..count).try_fold(start, |next, _| self.add(debug, *element, next));
            }
            Shape::Aggregate(own) => {
                let end = end_of(own.size)?;
                let variants = own.variants.iter().flat_map(|all| {
                    all.variants.iter().flat_map(|one| &one.members).chain(&all.discriminant)
                });
                for member in own.bases.iter().chain(&own.members).chain(variants) {
                    let MemberPosition::Bit(bit) = member.place else { return None };
                    // The type of a bit field may reach beyond the value.
                    let offset = if member.bits.is_some() { bit / 64 * 8 } else { bit / 8 };
                    self.add(debug, member.type_id, start + offset)?;
                }
                return Some(end);
            }
            _ => (8, false),
        };
        let end = end_of(len)?;
        self.scalars.extend((len > 0).then_some(Scalar { start, end, is_float }));
        Some(end)
    }

    /// For each register that the value takes, whether it is one for floats.
    fn classes(&self, is_rust: bool) -> Vec<bool> {
        let word = |start: u64| {
            let inside = self.scalars.iter().filter(|one| one.start < start + 8 && start < one.end);
            inside.map(|one| one.is_float).min()
        };
        // Rust passes even a small pair in two registers, and other small aggregates as one integer.
        match Vec::from_iter(&self.scalars)[..] {
            [first, second] if is_rust && !self.has_array && first.end <= second.start => {
                vec![first.is_float, second.is_float]
            }
            _ if is_rust && self.has_array && word(8).is_none() => vec![false],
            _ => [0, 8].into_iter().filter_map(word).collect(),
        }
    }
}

/// The registers with the result of a function, or with its address.
pub(super) fn result_registers(program: &Program<'_, '_>, function: EntityId) -> Vec<Register> {
    let typed = || {
        let Some(result) = program.signature(function)?.result else { return Some(Vec::new()) };
        let mut free = Register::RESULTS.map(IntoIterator::into_iter);
        let classes = Layout::of(program.debug?, Some(result))?.classes(program.is_rust(function));
        classes.into_iter().map(|is_float| free[usize::from(is_float)].next()).collect()
    };
    typed().unwrap_or_else(|| vec![Register::RESULT])
}

/// Whether a function may have a parameter in a register for floats.
pub(super) fn takes_floats(program: &Program<'_, '_>, function: EntityId) -> bool {
    let typed = || {
        let (debug, signature) = (program.debug?, program.signature(function)?);
        let layouts = signature.parameters.iter().filter_map(|own| Layout::of(debug, *own));
        Some(layouts.flat_map(|layout| layout.scalars).any(|scalar| scalar.is_float))
    };
    typed().unwrap_or(true)
}
