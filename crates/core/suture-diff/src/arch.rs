//! What differs between CPUs. The builds that are compared choose the module.

pub(crate) mod x86_64;
