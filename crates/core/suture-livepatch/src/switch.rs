//! Switching a patch: the order of writes that takes a stopped process from old code to new or
//! back.
//!
//! A patch redirects several functions, each with a five-byte jump at its entry. The patcher may be
//! killed between any two writes, and the kernel then resumes all threads. So no single jump may
//! change behaviour (`stub` is the trampoline):
//!
//! ```text
//!   on:   every entry ─► stub      the stub sees the switch off: still old behaviour
//!         switch 0 ─► 1            one byte, the only write that matters
//!         every entry ─► new code  the switch is on: the same behaviour, one jump shorter
//!
//!   off:  every entry ─► stub      the switch is on: still new behaviour
//!         switch 1 ─► 0            the only write that matters
//!         every entry ─► as before the switch is off: the same behaviour, no jump at all
//! ```
//!
//! Whatever prefix of such a list has been written, every function is old or every function is new.
//! Objects that are changed in place are written next to the switch, one write each; a patcher
//! killed among them leaves a mark in the head, and the next operation finishes or undoes them.

use suture_delta::model::JUMP_LEN;

pub use crate::direction::Direction;
use crate::image::{
    CHANGED_AT_OFFSET, DATA_SAVED_OFFSET, EVER_ON_OFFSET, PatchImage, Record, RecordedSite, SWITCH_OFFSET,
};

/// One write into a stopped process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Put these bytes there.
    Bytes {
        /// The address.
        address: u64,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Copy inside the process.
    Copy {
        /// Source address.
        from: u64,
        /// Destination address.
        to: u64,
        /// How many bytes.
        len: u64,
    },
}

/// The writes, in order, that switch `image` in `direction` at time `now` (seconds since 1970).
///
/// Writing them again, or finishing a list of which a prefix was written, has the same result.
pub fn writes(image: &PatchImage, direction: Direction, now: u64) -> Vec<Write> {
    let record = &image.record;
    let mut list = Vec::with_capacity(2 * record.sites.len() + 2 * record.overwrites.len() + 3);
    list.extend(record.sites.iter().map(|site| jump(site, site.stub)));
    match direction {
        Direction::On => {
            list.extend(replace_data(image));
            list.push(byte(record, SWITCH_OFFSET, 1));
            list.push(byte(record, EVER_ON_OFFSET, 1));
            list.extend(record.sites.iter().map(|site| jump(site, site.code)));
        }
        Direction::Off => {
            list.push(byte(record, SWITCH_OFFSET, 0));
            list.extend(restore_data(image));
            list.extend(record.sites.iter().map(restore));
        }
    }
    list.push(Write::Bytes {
        address: record.image.start + CHANGED_AT_OFFSET,
        bytes: now.to_le_bytes().to_vec(),
    });
    list
}

/// The current content of a patch site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SiteState {
    /// The bytes from before the patch.
    Before,
    /// A jump to the trampoline.
    Stub,
    /// A jump to the new code.
    Code,
    /// Other bytes, written by another tool or a later patch.
    Foreign([u8; JUMP_LEN]),
}

/// The bytes of one site after a write to another. Two patches may have their jumps at different offsets in a function.
pub fn overlaid((address, bytes): (u64, [u8; 5]), (other, written): (u64, [u8; 5])) -> [u8; 5] {
    let distance = address.wrapping_sub(other) as usize;
    std::array::from_fn(|at| *written.get(distance.wrapping_add(at)).unwrap_or(&bytes[at]))
}

/// Whether the jumps at two addresses share a byte.
pub fn overlap(one: u64, other: u64) -> bool {
    one.abs_diff(other) < JUMP_LEN as u64
}

/// Classifies the bytes `found` at `site.jump_address`.
pub fn site_state(site: &RecordedSite, found: [u8; JUMP_LEN]) -> SiteState {
    if found == site.before {
        SiteState::Before
    } else if found == jump_bytes(site.jump_address, site.stub) {
        SiteState::Stub
    } else if found == jump_bytes(site.jump_address, site.code) {
        SiteState::Code
    } else {
        SiteState::Foreign(found)
    }
}

/// `e9 rel32` at `from`, to `to`. The caller has made sure that the two are within ±2 GiB.
pub fn jump_bytes(from: u64, to: u64) -> [u8; JUMP_LEN] {
    let distance = to.wrapping_sub(from.wrapping_add(JUMP_LEN as u64)) as i64 as i32;
    let [a, b, c, d] = distance.to_le_bytes();
    [0xe9, a, b, c, d]
}

fn jump(site: &RecordedSite, to: u64) -> Write {
    Write::Bytes { address: site.jump_address, bytes: jump_bytes(site.jump_address, to).to_vec() }
}

fn restore(site: &RecordedSite) -> Write {
    Write::Bytes { address: site.jump_address, bytes: site.before.to_vec() }
}

fn byte(record: &Record, offset: u64, value: u8) -> Write {
    Write::Bytes { address: record.image.start + offset, bytes: vec![value] }
}

/// Saves the live content once: a list that is written again after a kill must not save new content
/// as old.
fn replace_data(image: &PatchImage) -> Vec<Write> {
    let objects = &image.record.overwrites;
    if objects.is_empty() {
        return Vec::new();
    }
    let mut list = Vec::new();
    if !image.head.data_saved {
        list.extend(objects.iter().map(|o| Write::Copy { from: o.address, to: o.saved, len: o.size }));
        list.push(byte(&image.record, DATA_SAVED_OFFSET, 1));
    }
    list.extend(objects.iter().map(|o| Write::Copy { from: o.content, to: o.address, len: o.size }));
    list
}

fn restore_data(image: &PatchImage) -> Vec<Write> {
    if !image.head.data_saved || image.record.overwrites.is_empty() {
        return Vec::new();
    }
    let objects = image.record.overwrites.iter();
    let mut list: Vec<_> =
        objects.map(|o| Write::Copy { from: o.saved, to: o.address, len: o.size }).collect();
    list.push(byte(&image.record, DATA_SAVED_OFFSET, 0));
    list
}
