//! Machine code that a delta adds on x86-64.

pub(crate) mod assembly;
pub(crate) mod range_thunk;
