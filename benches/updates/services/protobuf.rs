//! Decodes messages. Unknown groups could nest until the stack overflowed.

use protobuf::Message;
use protobuf::well_known_types::wrappers::UInt64Value;

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        let bytes = UInt64Value { value: number, ..UInt64Value::new() }.write_to_bytes().unwrap();
        assert_eq!(decode(&bytes), Some(number));
    }
}

fn decode(bytes: &[u8]) -> Option<u64> {
    Some(UInt64Value::parse_from_bytes(std::hint::black_box(bytes)).ok()?.value)
}

pub fn probe() -> String {
    format!("{:?}", decode(&[[0x13; 500], [0x14; 500]].concat()))
}
