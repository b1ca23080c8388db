//! Logs refusals. Frequent ones are counted instead, so anonymous clients can't fill the disk.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::mem;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(10);
const LINES_PER_PERIOD: u64 = 20;

/// How many refusals of each cause this period has had.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<BTreeMap<&'static str, u64>>);

impl Refusals {
    pub(crate) fn note(&self, cause: &'static str, from: Option<SocketAddr>, why: impl Display) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(cause).or_default();
        *count += 1;
        if *count <= LINES_PER_PERIOD {
            let why: String =
                why.to_string().chars().take(400).map(|c| if c.is_control() { ' ' } else { c }).collect();
            tracing::warn!(cause, from = from.map(tracing::field::display), why, "refused");
        }
    }

    /// Logs after each period how many refusals got no line.
    pub(crate) async fn sum_up(&self) -> Infallible {
        loop {
            tokio::time::sleep(PERIOD).await;
            let counts = mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
            for (cause, count) in counts.into_iter().filter(|(_, count)| *count > LINES_PER_PERIOD) {
                tracing::warn!(
                    cause,
                    count = count - LINES_PER_PERIOD,
                    seconds = PERIOD.as_secs(),
                    "refused more"
                );
            }
        }
    }
}
