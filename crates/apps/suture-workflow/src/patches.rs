//! From running services to a rehearsed patch.

mod evidence;
pub(crate) mod make;
mod ports;
pub(crate) mod records;
pub(crate) mod rehearse;
mod running_copy;

pub use crate::sources::{AdvisoryOrigin, Sources};
pub(crate) use crate::sources::{failure, reason};
