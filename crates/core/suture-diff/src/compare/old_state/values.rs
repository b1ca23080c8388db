//! The values that a function stores, passes, tests and returns.
//!
//! A value is the set of its sources, so it doesn't depend on registers or on the order of instructions.

use std::collections::{BTreeMap, BTreeSet};

use super::graph::Site;
use crate::side::EntityId;

/// A variable and an offset in it.
pub(super) type Place = (EntityId, i64);
/// Stands for the thread-local block in a [`Place`].
pub(super) const THREAD: EntityId = EntityId::MAX;

/// One origin of a value. A value with too many loses the last ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Source {
    Argument(usize),
    Result(Site),
    /// The address of a function or an object.
    Address(Place),
    /// The content of an object, or of memory that it points to.
    Content(Place),
    /// Memory that an argument points to.
    InArgument(usize),
    /// Memory that the result of a call points to.
    InResult(Site),
    /// The address of a slot of the frame, counted from the stack pointer at the entry.
    Frame(i64),
    Number(u64),
    /// The digest of a constant without a name.
    Literal(u64),
    /// The content of a slot of the frame, which a callee may have written.
    Slot(i64),
}

impl Source {
    pub(super) fn number(&self) -> Option<u64> {
        if let Self::Number(own) = self { Some(*own) } else { None }
    }

    /// The memory at an offset from a pointer.
    pub(super) fn content(self, offset: i64) -> Option<Self> {
        match self {
            Self::Argument(number) => Some(Self::InArgument(number)),
            Self::Result(call) => Some(Self::InResult(call)),
            Self::Address((id, start)) => Some(Self::Content((id, start.wrapping_add(offset)))),
            Self::Frame(slot) => Some(Self::Slot(slot.wrapping_add(offset))),
            Self::Content(_) | Self::InArgument(_) | Self::InResult(_) => Some(self),
            Self::Number(_) | Self::Literal(_) | Self::Slot(_) => None,
        }
    }
}

/// Sources, ascending.
pub(super) type Value = Vec<Source>;

/// A write to memory outside the frame.
pub(super) struct Store {
    pub(super) site: Site,
    pub(super) base: Value,
    pub(super) offset: i64,
    /// The index register of its address.
    pub(super) index: Value,
    pub(super) value: Value,
}

pub(super) struct Call {
    /// The pointer that is called, if any.
    pub(super) pointer: Value,
    pub(super) arguments: [Value; 6],
    /// The further arguments, on the stack.
    pub(super) pushed: Vec<Value>,
}

/// The values of one function.
#[derive(Default)]
pub(super) struct Values {
    pub(super) stores: Vec<Store>,
    pub(super) calls: BTreeMap<Site, Call>,
    /// The operands of the comparison on which an instruction depends.
    pub(super) tests: BTreeMap<Site, Value>,
    pub(super) returned: BTreeSet<Source>,
    /// All that it stores in its own frame.
    pub(super) in_frame: Vec<Source>,
    /// The instructions that write a slot of the frame, each with its slot.
    pub(super) slots: Vec<(Site, i64)>,
    /// The values that it moves into the stack pointer.
    pub(super) stacks: Vec<Value>,
}

impl Values {
    /// The calls that pass such a value, each with the number of that argument.
    pub(super) fn passing(&self, is_it: impl Fn(&Source) -> bool) -> impl Iterator<Item = (Site, usize)> {
        let all =
            self.calls.iter().flat_map(|(site, call)| (0..).zip(&call.arguments).map(|own| (*site, own)));
        all.filter_map(move |(site, (number, value))| value.iter().any(&is_it).then_some((site, number)))
    }
}

impl Store {
    /// Whether the value depends on the one that it replaces, as that of a counter does.
    pub(super) fn is_update(&self) -> bool {
        self.places().any(|place| self.value.contains(&Source::Content(place)))
    }

    /// The places in variables that it writes directly.
    pub(super) fn places(&self) -> impl Iterator<Item = Place> + '_ {
        self.base.iter().filter_map(|source| match source {
            Source::Address((id, offset)) => Some((*id, offset.wrapping_add(self.offset))),
            _ => None,
        })
    }
}
