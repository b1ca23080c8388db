//! What differs between CPUs. The `e_machine` of a build chooses the module.

pub mod x86_64;
