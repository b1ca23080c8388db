//! A replica that doesn't lead replays the log as it grows. So it takes over at once, also with a new build.
//!
//! Nothing is believed of that state until it has led to the signed checkpoint, at the beginning of a term.

use std::time::{Duration, Instant};

use super::Replica;
use crate::journal::BLOCK;
use crate::snapshot::Replayed;

/// The next attempt may read the whole log, and meet the same entry.
const RETRY_AFTER: Duration = Duration::from_mins(10);

#[derive(Default)]
pub(crate) struct Following {
    pub(super) state: Option<Replayed>,
    has_caught_up: bool,
    failed: Option<Instant>,
}

impl Replica {
    /// Reads at most one block, so that it soon asks for the lease again. Returns whether more entries wait.
    pub(crate) fn follow(&mut self) -> bool {
        if self.following.failed.is_some_and(|failed| failed.elapsed() < RETRY_AFTER) {
            return false;
        }
        self.read_on().unwrap_or_else(|why| {
            tracing::warn!(why, "this replica can't follow the log");
            self.following = Following { failed: Some(Instant::now()), ..Following::default() };
            false
        })
    }

    fn read_on(&mut self) -> Result<bool, String> {
        let mut state = if let Some(state) = self.following.state.take() {
            state
        } else {
            let (empty, body) = (self.empty()?, self.snapshot().ok().flatten());
            body.and_then(|body| Replayed::restore(&body, &empty.fleet).ok()).unwrap_or(empty)
        };
        // If the database fails, the request for the lease says so.
        let entries = self.store.entries(state.journal.size(), BLOCK as usize).ok();
        let is_behind = entries.as_ref().map(|entries| entries.len() as u64 == BLOCK);
        entries.into_iter().flatten().try_for_each(|entry| state.take(entry))?;
        state.journal.trim();
        if is_behind == Some(false) && !std::mem::replace(&mut self.following.has_caught_up, true) {
            tracing::info!(entries = state.journal.size(), "this replica is ready to take over");
        }
        self.following.state = Some(state);
        Ok(is_behind == Some(true))
    }
}
