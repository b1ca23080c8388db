//! Finds pointers in the target process that a patch would make stale.
//!
//! New code and constants get new addresses, but existing pointers keep their values. That is
//! correct for a function, whose old entry jumps to the new code. It is wrong for a label inside a
//! function, a replaced constant, a function that two names share, or one that is gone.

mod aligned;
mod code;
mod constants;
mod nameless;
mod partners;

use crate::data::{self, Objects};
use crate::equivalence::{Changed, Same};
use crate::side::{EntityId, Side};
use suture_delta::refusal::{Refusal, RefusalCode};

pub(super) use constants::is_reordered;
pub(super) use partners::kept_pointers;

/// Refuses each change that may leave a stale pointer.
pub(super) fn compare(same: &Same<'_, '_, '_>, changed: &[Changed], objects: &Objects) -> Vec<Refusal> {
    let mut found = constants::compare(same, objects);
    found.extend(code::labels(same, changed));
    found.extend(code::folded(same));
    found.extend(nameless::compare(same, changed));
    found.extend(partners::compare(same, changed));
    found.extend(aligned::compare(same, changed));
    found
}

fn refusal(code: RefusalCode, side: &Side<'_, '_>, id: EntityId, message: &str, help: &str) -> Refusal {
    data::refusal(code, side.entity(id), message, help)
}
