//! The formats of Debian's packages.

pub mod control;
pub mod version;

pub use crate::package::Package;
