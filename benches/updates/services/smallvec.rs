//! Inserts hops into a route. `insert_many` wrote beyond the buffer, which no probe shows safely.

use smallvec::SmallVec;

pub struct Service {
    route: SmallVec<[u64; 4]>,
}

impl Service {
    pub fn start() -> Self {
        Self { route: SmallVec::from_slice(&[1, 2]) }
    }

    pub fn serve(&mut self, number: u64) {
        self.route.insert_many(1, number..number + std::hint::black_box(3));
        assert_eq!(self.route.drain(1..4).last(), Some(number + 2));
    }
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
