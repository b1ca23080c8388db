//! Accepts WebSockets. A request could be long without limit.

use std::io::{self, Read, Write};

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        assert!(is_accepted(number as usize % 100));
    }
}

/// A peer that sends these bytes, and ignores the answer.
struct Peer<'b>(&'b [u8]);

impl Read for Peer<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.read(into)
    }
}

impl Write for Peer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn is_accepted(padding: usize) -> bool {
    let headers =
        "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a2V5";
    let request = format!("GET / HTTP/1.1\r\n{headers}\r\nPadding: {}\r\n\r\n", "x".repeat(padding));
    tungstenite::accept(Peer(request.as_bytes())).is_ok()
}

pub fn probe() -> String {
    is_accepted(100_000).to_string()
}
