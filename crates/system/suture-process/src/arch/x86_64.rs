//! Machine code that runs in the target process on x86-64.

pub(crate) mod stubs;
