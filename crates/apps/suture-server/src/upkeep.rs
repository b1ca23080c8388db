//! Threads that keep the next start short: one renews the snapshot, and one checks what a start has skipped.

use std::thread;
use std::time::{Duration, Instant};

use crate::engine::Handle;
use crate::journal::BLOCK;
use crate::old_entries;
use crate::snapshot::Replayed;

const POLL: Duration = Duration::from_millis(500);
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// A snapshot is followed by a rest of so many times its work.
const REST_FACTOR: u32 = 10;

/// Stores a snapshot whenever the log has a new block.
pub(crate) fn keep_snapshot(engine: &Handle) -> ! {
    loop {
        let began = Instant::now();
        let pause = match renew_snapshot(engine) {
            Some(Ok(())) => RETRY_AFTER.min(began.elapsed() * REST_FACTOR).max(began.elapsed()),
            Some(Err(error)) => {
                tracing::warn!(error, "no snapshot was stored");
                RETRY_AFTER
            }
            None => POLL,
        };
        thread::sleep(pause);
    }
}

/// The last snapshot and the entries after it give the next. The leader's own state has more than the log.
///
/// Returns `None` if nothing is to be done, or this replica doesn't lead.
fn renew_snapshot(engine: &Handle) -> Option<Result<(), String>> {
    let (blocks, body, empty) = engine.wait_for(|leader| {
        let size = leader.journal.size().saturating_sub(1) / BLOCK * BLOCK;
        (size > leader.replica.snapshot_size).then(|| {
            let body = leader.replica.snapshot().ok().flatten();
            (leader.journal.blocks(0, size), body, leader.replica.empty())
        })
    })??;
    let work = || {
        let empty = empty?;
        let is_of_this_log =
            |last: &Replayed| blocks.starts_with(&last.journal.blocks(0, last.journal.size()));
        let last = body.and_then(|body| Replayed::restore(&body, &empty.fleet).ok());
        let mut replayed = last.filter(is_of_this_log).unwrap_or(empty);
        for block in &blocks[(replayed.journal.size() / BLOCK) as usize..] {
            let entries = old_entries::read(engine, *block).map_err(|error| error.message)?;
            entries.into_iter().try_for_each(|entry| replayed.take(entry))?;
            replayed.journal.trim();
        }
        let (body, size) = (replayed.save()?, replayed.journal.size());
        drop(replayed);
        // Another term may have another log.
        let stored = engine.wait_for(move |leader| {
            if leader.journal.blocks(0, size) == blocks { leader.put_snapshot(body, size) } else { Ok(()) }
        });
        stored.unwrap_or(Ok(()))
    };
    Some(work())
}

/// Compares each block that the leader hasn't read with the database. A difference ends its term.
pub(crate) fn check_old_entries(engine: &Handle) -> ! {
    loop {
        let began = Instant::now();
        let block = engine.wait_for(|leader| leader.unchecked.last().copied()).flatten();
        let Some(block) = block.filter(|block| old_entries::read(engine, *block).is_ok()) else {
            thread::sleep(POLL);
            continue;
        };
        engine.wait_for(move |leader| {
            if leader.unchecked.pop_if(|last| *last == block).is_some() && leader.unchecked.is_empty() {
                tracing::info!("the old entries of the log are as they were signed");
            }
        });
        thread::sleep(began.elapsed());
    }
}
