//! The record of a patch in the memory of a process, which the process may have written itself.

use suture_livepatch::image::{self, HEAD_LEN, PatchImage};
use suture_livepatch::memory::Snapshot;
use suture_livepatch::switch::{self, Direction};
use suture_livepatch::symbol_file::{Content, symbol_file};

use crate::check_sentence;

/// One past the highest address of user space.
const SPACE_END: u64 = 1 << 47;
const BASE_AT: usize = 16;
const LEN_AT: usize = 24;
const CHECK_AT: usize = 32;

/// Parses memory as a patch image, both as is and with length and checksum repaired. An accepted
/// image must be switchable.
///
/// # Panics
/// If an accepted record does not round-trip.
pub fn home_read(memory: &[u8]) {
    let mut sealed = memory.to_vec();
    seal(&mut sealed);
    for memory in [memory, &sealed] {
        let Some(base) = word(memory, BASE_AT).filter(|base| *base < SPACE_END) else { return };
        let image = match decode(memory, base) {
            Ok(image) => image,
            Err(error) => {
                assert_ne!(error.to_string(), "");
                continue;
            }
        };
        let again = decode(&image::encode(&image), base).expect("what was read can be written");
        assert_eq!(again.record, image.record);
        for direction in [Direction::On, Direction::Off] {
            switch::writes(&image, direction, 0);
        }
        symbol_file(&image, Content { text: &[], frames: &[] });
        check_sentence(&image.record.id);
    }
}

fn decode(memory: &[u8], base: u64) -> Result<PatchImage, image::ImageError> {
    let mut snapshot = Snapshot::default();
    snapshot.insert(base, memory.to_vec());
    let mut room = image::BODY_LEN_MAX;
    image::decode(&snapshot, base, &mut room)
}

fn word(bytes: &[u8], at: usize) -> Option<u64> {
    bytes.get(at..at + 8)?.try_into().ok().map(u64::from_le_bytes)
}

/// FNV-1a over all that follows the head.
fn seal(bytes: &mut [u8]) {
    let Some((head, body)) = bytes.split_at_mut_checked(HEAD_LEN as usize) else { return };
    let hash = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let check = body.iter().fold(0xcbf2_9ce4_8422_2325, hash);
    head[LEN_AT..][..8].copy_from_slice(&(body.len() as u64).to_le_bytes());
    head[CHECK_AT..][..8].copy_from_slice(&check.to_le_bytes());
}
