//! The instructions of x86-64, and the machine code that a delta adds.

pub(crate) mod assembly;
pub(super) mod instruction;
pub(crate) mod operands;
pub(super) mod patterns;
pub(crate) mod range_thunk;
pub(super) mod registers;
