//! Keeps headers. `reserve` overflowed, and left a map without room.

use http::HeaderMap;

pub struct Service {
    headers: HeaderMap,
}

impl Service {
    pub fn start() -> Self {
        Self { headers: HeaderMap::new() }
    }

    pub fn serve(&mut self, number: u64) {
        self.headers.reserve(number as usize % 40);
        self.headers.insert("x-round", number.into());
        assert_eq!(self.headers["x-round"], number.to_string());
    }
}

pub fn probe() -> String {
    let mut headers = Service::start().headers;
    headers.reserve(std::hint::black_box(100_000));
    format!("room for {}", headers.capacity())
}
