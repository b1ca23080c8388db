//! Reads the transport parameters of peers. A truncated number caused a panic.

use quinn_proto::transport_parameters::TransportParameters;

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        assert!(is_read(&[0x01, 1, number as u8 % 64]));
    }
}

fn is_read(bytes: &[u8]) -> bool {
    TransportParameters::read(quinn_proto::Side::Server, &mut std::hint::black_box(bytes)).is_ok()
}

pub fn probe() -> String {
    is_read(&[0x20, 1, 0xc0]).to_string()
}
