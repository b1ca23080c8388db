//! Code for one CPU. Patches are made for x86-64.

pub(crate) mod aarch64;
mod x86_64;

pub(crate) use x86_64::*;
