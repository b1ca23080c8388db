//! Sums counters of threads. The iterator read too weakly ordered, which x86 does not show.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use thread_local::ThreadLocal;

pub struct Service {
    counters: ThreadLocal<AtomicU64>,
}

impl Service {
    pub fn start() -> Self {
        Self { counters: ThreadLocal::new() }
    }

    pub fn serve(&mut self, number: u64) {
        self.counters.get_or_default().store(number, Relaxed);
        assert_eq!(self.counters.iter().map(|counter| counter.load(Relaxed)).sum::<u64>(), number);
    }
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
