//! Reads the hashes that peers name. An unknown algorithm caused a panic.

use multihash::{Multihash, Sha2_256};

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        let hash = Sha2_256::digest(&number.to_le_bytes());
        assert_eq!(Multihash::from_bytes(hash.to_vec()).unwrap().algorithm(), hash.algorithm());
    }
}

pub fn probe() -> String {
    format!(
        "{:?}",
        Multihash::from_bytes(std::hint::black_box(vec![0x7e, 1, 0])).map(|hash| hash.algorithm())
    )
}
