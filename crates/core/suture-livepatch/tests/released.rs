//! The record of a patch that the released version 0.1.0 has left in a process is read.

use suture_livepatch::image::{ImageState, decode};
use suture_livepatch::memory::{Memory, MemoryError};

const RECORD: &[u8] = include_bytes!("../../../../fixtures/released/patch-record");
/// The base address of the captured image.
const BASE: u64 = 0x558b_d479_b000;

struct Image {
    base: u64,
    bytes: Vec<u8>,
}

impl Memory for Image {
    fn read(&self, address: u64, into: &mut [u8]) -> Result<(), MemoryError> {
        let unreadable = MemoryError { address, len: into.len() as u64 };
        let start = address.checked_sub(self.base).ok_or(unreadable)? as usize;
        let bytes = self.bytes.get(start..start + into.len()).ok_or(unreadable)?;
        into.copy_from_slice(bytes);
        Ok(())
    }
}

#[test]
fn a_patch_of_the_released_version_is_known() {
    let mut bytes = RECORD.to_vec();
    // The fixture omits trailing zeros.
    bytes.resize(4096, 0);
    let image = Image { base: BASE, bytes };
    let image = decode(&image, BASE, &mut (1 << 20)).unwrap();
    assert_eq!(
        (image.head.state, image.head.switch, image.head.by.as_str()),
        (ImageState::Applied, true, "root")
    );
    assert_eq!(image.record.name, "greet");
    let sites: Vec<&str> = image.record.sites.iter().map(|site| site.name.as_str()).collect();
    assert_eq!(sites, ["greet"]);
}
