//! Decodes messages. Unknown groups could nest until the stack overflowed.

use prost::Message;

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        let mut bytes = Vec::new();
        number.encode(&mut bytes).unwrap();
        assert_eq!(decode(&bytes), Some(number));
    }
}

fn decode(bytes: &[u8]) -> Option<u64> {
    u64::decode(std::hint::black_box(bytes)).ok()
}

pub fn probe() -> String {
    format!("{:?}", decode(&[[0x13; 500], [0x14; 500]].concat()))
}
