//! Cuts frames out of a buffer. `reserve` overflowed.

use bytes::{Buf, BufMut, Bytes, BytesMut};

pub struct Service {
    buffer: BytesMut,
    last: Bytes,
}

impl Service {
    pub fn start() -> Self {
        Self { buffer: BytesMut::new(), last: Bytes::new() }
    }

    pub fn serve(&mut self, number: u64) {
        self.buffer.reserve(64);
        self.buffer.put_u64(number);
        self.last = self.buffer.split().freeze();
        assert_eq!(self.last.clone().get_u64(), number);
    }
}

pub fn probe() -> String {
    let mut rest = BytesMut::zeroed(32).split_off(16);
    rest.reserve(std::hint::black_box(usize::MAX - 20));
    "reserves".to_owned()
}
