//! Hands jobs to a pool of three. Dropping a channel could free twice, in a race that no probe hits.

use crossbeam_channel::{Sender, unbounded};

pub struct Service {
    jobs: Sender<(u64, Sender<u64>)>,
}

impl Service {
    pub fn start() -> Self {
        let (jobs, queue) = unbounded::<(u64, Sender<u64>)>();
        for queue in [queue.clone(), queue.clone(), queue] {
            std::thread::spawn(move || {
                while let Ok(job) = queue.recv() {
                    answer(job);
                }
            });
        }
        Self { jobs }
    }

    pub fn serve(&mut self, number: u64) {
        let (reply, result) = unbounded();
        self.jobs.send((number, reply)).unwrap();
        assert_eq!(result.recv(), Ok(2 * number));
    }
}

#[inline(never)]
fn answer((number, reply): (u64, Sender<u64>)) {
    reply.send(2 * number).unwrap();
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
