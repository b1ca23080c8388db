//! Passes MessagePack strings on. `Raw` made a `String` of bytes that were no text.

#![allow(deprecated)]

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        let bytes = rmp_serde::to_vec(&number.to_string()).unwrap();
        assert_eq!(
            rmp_serde::from_slice::<rmp_serde::Raw>(&bytes).unwrap().as_str(),
            Some(number.to_string().as_str())
        );
    }
}

pub fn probe() -> String {
    let raw: rmp_serde::Raw = rmp_serde::from_slice(std::hint::black_box(&[0xa1, 0xff])).unwrap();
    format!("{:?}", rmp_serde::to_vec(&raw).ok())
}
