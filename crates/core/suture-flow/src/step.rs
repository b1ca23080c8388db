//! The instructions of the representation. A step says what depends on what, and not what it computes.

use std::fmt::{self, Display};
use std::ops::Range;

use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

/// A symbol.
pub type Id = u32;

/// A place in which a function keeps a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// A call overwrites each of them.
    Register(u8),
    /// An offset in its frame.
    Slot(u64),
    /// The outcome of a comparison.
    Flags,
}

/// The registers of parameters and results, in their order.
pub const PASSED: [Place; 9] = {
    use Place::Register as R;
    [R(0), R(1), R(2), R(3), R(4), R(5), R(6), R(7), R(8)]
};
/// The register with the function value during a call of it.
pub const CLOSURE: Place = Place::Register(9);

/// What a step does. The README has the operands of each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[expect(missing_docs)]
pub enum Action {
    Copy,
    #[default]
    Compute,
    FrameAddress,
    Load,
    Store,
    Update,
    Compare,
    Call,
    Return,
    Switch,
}

/// The kinds of arithmetic and of branches that the rules tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[expect(missing_docs)]
pub enum Operator {
    Add,
    Subtract,
    Mix,
    Logic,
    Scale,
    IfEqual,
    IfUnequal,
}

/// The effect of one instruction.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Step<'d> {
    /// Its offsets in the code.
    pub bytes: Range<usize>,
    /// What it does.
    pub action: Action,
    /// How it does that.
    pub operator: Option<Operator>,
    /// Its operands. An indirect call reads its target first.
    pub reads: Vec<Place>,
    /// Its results.
    pub writes: Vec<Place>,
    /// The symbol that it calls, accesses or takes the address of.
    pub symbol: Option<(Id, &'d str)>,
    /// The pointer through which it accesses memory outside the frame, and the offset from that.
    pub pointer: Option<(Place, u64)>,
    /// The index of the element that it loads.
    pub index: Option<Place>,
    /// Its constant operand, or 0.
    pub number: u64,
    /// The offset in the frame whose address it takes.
    pub address: Option<u64>,
    /// How far it moves a block within the frame.
    pub shift: Option<u64>,
    /// The arguments that point into the frame, each with a slot of its object.
    pub loans: Vec<(Place, Place)>,
    /// The arguments from which a call takes an element, each with the slot that gets it unless it is a result.
    pub containers: Vec<(Place, Option<Place>)>,
}

impl Place {
    /// The slot of the word that has this one.
    #[must_use]
    pub fn word(self) -> Self {
        if let Self::Slot(offset) = self { Self::Slot(offset & !7) } else { self }
    }

    /// The same slot, counted from a stack pointer that is lower by `distance`.
    #[must_use]
    pub fn shifted(self, distance: u64) -> Self {
        if let Self::Slot(offset) = self { Self::Slot(offset.wrapping_add(distance)) } else { self }
    }
}

impl Step<'_> {
    /// The place of its pointer.
    pub fn base(&self) -> Option<Place> {
        self.pointer.map(|(base, _)| base)
    }

    /// The offset from that.
    pub fn offset(&self) -> Option<u64> {
        self.pointer.map(|(_, offset)| offset)
    }

    /// Whether it subtracts, if it adds or subtracts.
    pub fn lowers(&self) -> Option<bool> {
        let sum = self.operator.filter(|own| matches!(own, Operator::Add | Operator::Subtract));
        sum.map(|own| own == Operator::Subtract)
    }

    /// The slots that an argument points to.
    pub fn lent(&self, argument: Place) -> impl Iterator<Item = Place> {
        self.loans.iter().filter(move |loan| loan.0 == argument).map(|loan| loan.1)
    }

    /// The places to which a copy moves the value in one place.
    pub fn copies_of(&self, from: Place) -> impl Iterator<Item = Place> {
        let word = self.shift.map(|shift| from.shifted(shift).word());
        self.writes.iter().copied().filter(move |to| word.is_none_or(|word| word == to.word()))
    }

    /// The reverse of [`Self::copies_of`].
    pub fn sources_of(&self, to: Place) -> impl Iterator<Item = Place> {
        let word = self.shift.map(|shift| to.shifted(shift.wrapping_neg()).word());
        self.reads.iter().copied().filter(move |from| word.is_none_or(|word| word == from.word()))
    }

    pub(crate) fn overwrites(&self, place: Place) -> bool {
        self.writes.contains(&place) || self.action == Action::Call && !matches!(place, Place::Slot(_))
    }
}

impl Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Register(number) => write!(f, "r{number}"),
            Self::Slot(offset) => write!(f, "s{offset}"),
            Self::Flags => f.write_str("flags"),
        }
    }
}

pub(crate) fn word<'t, T: Deserialize<'t>>(text: &'t str) -> Option<T> {
    T::deserialize(StrDeserializer::<Error>::new(text)).ok()
}

/// Reads `r0`, `s8` or `flags`.
pub(crate) fn place(text: &str) -> Option<Place> {
    match text.split_at_checked(1)? {
        ("r", number) => number.parse().ok().map(Place::Register),
        ("s", offset) => offset.parse().ok().map(Place::Slot),
        _ => (text == "flags").then_some(Place::Flags),
    }
}
