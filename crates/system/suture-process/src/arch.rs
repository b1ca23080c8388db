//! The machine code that runs in a target process. Only x86-64 has any.

mod x86_64;

pub(crate) use x86_64::stubs;
