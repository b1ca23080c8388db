//! From running services to a rehearsed patch.

mod evidence;
pub(crate) mod make;
mod ports;
pub(crate) mod records;
pub(crate) mod rehearse;

pub use crate::supply::{AdvisoryOrigin, Supply};
pub(crate) use crate::supply::{failure, reason};
