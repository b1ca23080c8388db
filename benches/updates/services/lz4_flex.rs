//! Unpacks blocks into one buffer. A match at distance 0 showed what the buffer held before.

use lz4_flex::block;

pub struct Service {
    buffer: Vec<u8>,
}

impl Service {
    pub fn start() -> Self {
        Self { buffer: vec![b'?'; 400] }
    }

    pub fn serve(&mut self, number: u64) {
        let text = number.to_string().repeat(20);
        assert_eq!(unpack(self, &block::compress(text.as_bytes())), text);
    }
}

fn unpack(service: &mut Service, packed: &[u8]) -> String {
    match block::decompress_into(packed, &mut service.buffer) {
        Ok(length) => String::from_utf8_lossy(&service.buffer[..length]).into_owned(),
        Err(error) => error.to_string(),
    }
}

pub fn probe() -> String {
    unpack(&mut Service::start(), std::hint::black_box(b"\x11x\0\0\x50-tail"))
}
