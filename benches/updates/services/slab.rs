//! Swaps sessions. Keys were compared with the capacity.

use slab::Slab;

pub struct Service {
    sessions: Slab<u64>,
}

impl Service {
    pub fn start() -> Self {
        let mut sessions = Slab::with_capacity(16);
        (0..8).for_each(|credit| _ = sessions.insert(credit));
        Self { sessions }
    }

    pub fn serve(&mut self, number: u64) {
        assert_eq!(swap(self, number as usize % 7 + 1), "swapped");
        assert_eq!(self.sessions.iter().map(|(_, credit)| credit).sum::<u64>(), 28);
    }
}

fn swap(service: &mut Service, key: usize) -> String {
    match service.sessions.get_disjoint_mut([0, key]) {
        Ok([first, other]) => {
            std::mem::swap(first, other);
            "swapped".to_owned()
        }
        Err(error) => error.to_string(),
    }
}

pub fn probe() -> String {
    let mut service = Service::start();
    service.sessions.clear();
    service.sessions.insert(1);
    swap(std::hint::black_box(&mut service), std::hint::black_box(5))
}
