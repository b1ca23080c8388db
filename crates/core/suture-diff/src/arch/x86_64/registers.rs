//! The registers of x86-64, and their roles in calls (psABI x86-64, 3.2).

use iced_x86::Register::{
    self as Name, R8, R9, R12, R13, R14, R15, RAX, RBP, RBX, RCX, RDI, RDX, RSI, RSP, ZMM0, ZMM1, ZMM2, ZMM3,
    ZMM4, ZMM5, ZMM6, ZMM7, ZMM15,
};

/// A whole register, whichever part of it an instruction uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Register(pub Name);

macro_rules! all {
    ($($name:ident),*) => { [$(Self($name)),*] };
}

impl Register {
    pub(crate) const STACK: Self = Self(RSP);
    pub(crate) const FRAME: Self = Self(RBP);
    pub(crate) const ARGUMENTS: [Self; 6] = all![RDI, RSI, RDX, RCX, R8, R9];
    pub(crate) const FLOATS: [Self; 8] = all![ZMM0, ZMM1, ZMM2, ZMM3, ZMM4, ZMM5, ZMM6, ZMM7];
    /// Those for integers, and those for floats.
    pub(crate) const RESULTS: [[Self; 2]; 2] = [all![RAX, RDX], all![ZMM0, ZMM1]];
    pub(crate) const RESULT: Self = Self(RAX);
    /// Those that a call preserves, besides the stack pointer.
    pub(crate) const PRESERVED: [Self; 6] = all![RBX, RBP, R12, R13, R14, R15];
    /// The caller of a variadic function sets it.
    pub(crate) const VARIADIC: Self = Self(RAX);
    /// Go keeps zero in it.
    pub(crate) const ZERO: Self = Self(ZMM15);
    /// The [`Self::number`] of all that hold no values of ordinary code, such as masks.
    pub(crate) const OTHER: usize = 32;

    pub(super) fn of(name: Name) -> Option<Self> {
        (name != Name::None).then(|| Self(name.full_register()))
    }

    /// Its position in a table of registers.
    pub(crate) fn number(self) -> usize {
        match self.0.number() {
            number if self.0.is_gpr() => number,
            number @ ..16 if self.is_vector() => 16 + number,
            _ => Self::OTHER,
        }
    }

    pub(crate) fn is_vector(self) -> bool {
        self.0.is_vector_register()
    }
}
