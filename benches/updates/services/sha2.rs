//! Hashes a stream. With AVX2, long messages got wrong digests.

use sha2::{Digest, Sha512};

pub struct Service {
    running: Sha512,
}

impl Service {
    pub fn start() -> Self {
        Self { running: Sha512::new() }
    }

    pub fn serve(&mut self, number: u64) {
        self.running.update(number.to_le_bytes());
        assert_eq!(Sha512::digest(std::hint::black_box(b""))[..2], [0xcf, 0x83]);
    }
}

pub fn probe() -> String {
    let message: Vec<u8> = (0..2000_u32).map(|at| (at * at / 7) as u8).collect();
    format!("{:x?}", &Sha512::digest(std::hint::black_box(&message))[..4])
}
