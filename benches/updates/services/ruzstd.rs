//! Unpacks frames. The ring buffer could be read beyond its end, which no probe shows safely.

use std::io::Read;

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        // One block that repeats a byte 32 times.
        let (frame, mut bytes) =
            ([0x28, 0xb5, 0x2f, 0xfd, 0x20, 32, 0x03, 0x01, 0, number as u8], Vec::new());
        ruzstd::StreamingDecoder::new(std::hint::black_box(&frame[..]))
            .unwrap()
            .read_to_end(&mut bytes)
            .unwrap();
        assert_eq!(bytes, [number as u8; 32]);
    }
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
