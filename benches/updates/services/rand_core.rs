//! Reads seeds. A seed that was too short was accepted.

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        assert_eq!(words(&[number.to_le_bytes(); 2].concat()), [number; 2]);
    }
}

fn words(seed: &[u8]) -> [u64; 2] {
    let mut words = [0; 2];
    rand_core::le::read_u64_into(std::hint::black_box(seed), &mut words);
    words
}

pub fn probe() -> String {
    format!("{:?}", words(&[1; 8]))
}
