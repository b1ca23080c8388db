//! A steady client of the load balancer, which checks every answer and repeats no request.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use std::{fmt, thread};

use crate::Failure;
use crate::resp::{Client, Reply};
use crate::watched;

/// A prime, so that each server behind the round robin is asked for every key.
const KEYS: usize = 1009;
/// Connections are short, so that a drained server soon has none.
const REQUESTS_PER_CONNECTION: usize = 10;
const BETWEEN_CONNECTIONS: Duration = Duration::from_millis(7);

/// The load runs until this is dropped.
pub(super) struct Load(Arc<Counters>);

#[derive(Default)]
struct Counters {
    requests: AtomicU64,
    failed: AtomicU64,
}

#[derive(Clone, Copy)]
pub(super) struct Tally {
    pub(super) requests: u64,
    /// Those with a wrong answer, or none.
    pub(super) failed: u64,
}

impl Tally {
    pub(super) fn since(self, before: Self) -> Self {
        Self { requests: self.requests - before.requests, failed: self.failed - before.failed }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} requests got a wrong answer or none", self.failed, self.requests)
    }
}

impl Load {
    pub(super) fn start(balancer: u16) -> Self {
        let load = Self(Arc::default());
        let counters = Arc::downgrade(&load.0);
        thread::spawn(move || {
            let mut keys = (0..KEYS).cycle();
            while let Some(counters) = counters.upgrade() {
                let mut client = Client::connect(balancer);
                for number in keys.by_ref().take(REQUESTS_PER_CONNECTION) {
                    let is_right = client.as_mut().is_ok_and(|client| answers(client, number));
                    counters.requests.fetch_add(1, Relaxed);
                    counters.failed.fetch_add(u64::from(!is_right), Relaxed);
                }
                drop(client);
                thread::sleep(BETWEEN_CONNECTIONS);
            }
        });
        load
    }

    pub(super) fn tally(&self) -> Tally {
        Tally { requests: self.0.requests.load(Relaxed), failed: self.0.failed.load(Relaxed) }
    }
}

/// Real services have some errors. Here one key in a hundred is a list, for which GET must fail.
fn is_list(number: usize) -> bool {
    number % 100 == 99
}

fn value(number: usize) -> String {
    watched::value(number).repeat(1 + number % 128)
}

pub(super) fn fill(port: u16) -> Result<(), Failure> {
    let mut client = Client::connect(port)?;
    for number in 0..KEYS {
        client.ask(&[
            if is_list(number) { "LPUSH" } else { "SET" },
            &watched::key(number),
            &value(number),
        ])?;
    }
    Ok(())
}

fn answers(client: &mut Client, number: usize) -> bool {
    match client.ask(&["GET", &watched::key(number)]) {
        Ok(Reply::Text(text)) => text == value(number),
        Ok(Reply::Error(why)) => is_list(number) && why.starts_with("WRONGTYPE"),
        _ => false,
    }
}

/// Checks every key of one server.
pub(super) fn read_back(port: u16) -> Result<(), Failure> {
    let mut client = Client::connect(port)?;
    match (0..KEYS).find(|number| !answers(&mut client, *number)) {
        Some(number) => Err(format!("the server on port {port} fails for {}", watched::key(number)).into()),
        None => Ok(()),
    }
}
