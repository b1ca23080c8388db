//! Decodes values. Tags could nest until the stack overflowed.

use serde_cbor::Value;

pub struct Service {
    last: Option<Value>,
}

impl Service {
    pub fn start() -> Self {
        Self { last: None }
    }

    pub fn serve(&mut self, number: u64) {
        self.last = decode(&serde_cbor::to_vec(&number).unwrap());
        assert_eq!(self.last, Some(Value::Integer(number.into())));
    }
}

fn decode(bytes: &[u8]) -> Option<Value> {
    serde_cbor::from_slice(std::hint::black_box(bytes)).ok()
}

pub fn probe() -> String {
    format!("{:?}", decode(&[vec![0xc1; 500], vec![7]].concat()))
}
