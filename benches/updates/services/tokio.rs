//! Broadcasts blocks. Values were cloned in parallel without being `Sync`, which no probe shows.

use tokio::runtime::Runtime;
use tokio::sync::broadcast::{Receiver, Sender, channel};

pub struct Service {
    runtime: Runtime,
    blocks: Sender<u64>,
    echoes: Receiver<u64>,
}

impl Service {
    pub fn start() -> Self {
        let (runtime, (blocks, mut arrivals), (echo, echoes)) = (runtime(), channel(4), channel(4));
        runtime.spawn(async move {
            while let Ok(block) = arrivals.recv().await {
                echo.send(block).unwrap();
            }
        });
        Self { runtime, blocks, echoes }
    }

    pub fn serve(&mut self, number: u64) {
        self.blocks.send(number).unwrap();
        assert_eq!(self.runtime.block_on(self.echoes.recv()), Ok(number));
    }
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap()
}

pub fn probe() -> String {
    Service::start().serve(1);
    "works".to_owned()
}
