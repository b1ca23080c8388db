//! Code for one CPU.

mod x86_64;

pub(crate) use x86_64::*;
