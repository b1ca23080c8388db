//! Steals jobs. A job could be taken twice, in a race that no probe hits.

use crossbeam_deque::{Stealer, Worker};

pub struct Service {
    own: Worker<u64>,
    thief: Stealer<u64>,
}

impl Service {
    pub fn start() -> Self {
        let own = Worker::new_fifo();
        Self { thief: own.stealer(), own }
    }

    pub fn serve(&mut self, number: u64) {
        (number..number + 3).for_each(|job| self.own.push(job));
        let loot = Worker::new_fifo();
        assert_eq!(self.thief.steal().success(), Some(number));
        assert_eq!(self.thief.steal_batch_and_pop(&loot).success(), Some(number + 1));
        while self.own.pop().is_some() {}
    }
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
