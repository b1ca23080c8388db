//! Spends the time between two stops: asleep, or waiting for the threads that prevented the last ones.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::stop_the_world::{Awaited, BusyThread, Obstacles};

/// Threads count as a pool after so many stops in a row that found one of them blocked.
const POOL_STOPS: u32 = 3;
/// How long the first worker waits for the others. It doubles with each try, and then begins anew, so a worker
/// that never gets a job doesn't make every wait long.
const HOLD_FIRST: Duration = Duration::from_millis(8);
const HOLD_DOUBLINGS: u32 = 6;

/// What the last stops of an operation mean for the next.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    /// The thread that prevented the last stop.
    last: Option<BusyThread>,
    /// Whether it prevented the one before too.
    is_persistent: bool,
    /// The threads that were blocked in the last stops, and the number of those stops.
    pool: BTreeMap<i32, BusyThread>,
    pool_stops: u32,
    /// The wait that is left to the next stop.
    awaited: Option<Awaited>,
    /// The end of that wait. A thread that returns early must not make stops more frequent.
    not_before: Option<Instant>,
}

impl Backoff {
    /// Sleeps for `time`, or leaves the wait to the next stop. That ends by `deadline`.
    pub(crate) fn wait(&mut self, time: Duration, deadline: Instant) {
        if let Some(end) = self.not_before.take() {
            std::thread::sleep(end.saturating_duration_since(Instant::now()));
        }
        let until = deadline.min(Instant::now() + time);
        let tries = self.pool_stops.checked_sub(POOL_STOPS).filter(|_| self.pool.len() > 1);
        self.awaited = match tries {
            Some(tries) => {
                let hold = (HOLD_FIRST * (1 << (tries % HOLD_DOUBLINGS))).min(deadline - until);
                Some(Awaited { threads: self.pool.values().copied().collect(), until, hold })
            }
            None => self.last.filter(|_| self.is_persistent).map(|thread| Awaited {
                threads: vec![thread],
                until,
                hold: Duration::ZERO,
            }),
        };
        // Workers that were held get as much time to catch up.
        self.not_before = self.awaited.as_ref().map(|awaited| deadline.min(until + 2 * awaited.hold));
        if self.awaited.is_none() {
            std::thread::sleep(until.saturating_duration_since(Instant::now()));
        }
    }

    /// The threads that the next stop waits for.
    pub(crate) fn take_awaited(&mut self) -> Option<Awaited> {
        self.awaited.take()
    }

    /// Notes which threads prevented a stop.
    pub(crate) fn note(&mut self, Obstacles { first, blocked }: Obstacles) {
        self.is_persistent = first.zip(self.last).is_some_and(|(now, before)| now.tid == before.tid);
        self.last = first;
        if blocked.is_empty() {
            (self.pool, self.pool_stops) = (BTreeMap::new(), 0);
        } else {
            self.pool.extend(blocked.into_iter().map(|thread| (thread.tid, thread)));
            self.pool_stops += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn thread(tid: i32) -> BusyThread {
        BusyThread { tid, way_out: 1, blocked_signals: 0 }
    }

    fn awaited_after(backoff: &mut Backoff, tid: Option<i32>, time: Duration) -> Option<Awaited> {
        backoff.note(Obstacles { first: tid.map(thread), blocked: Vec::new() });
        backoff.wait(time, Instant::now() + Duration::from_hours(1));
        backoff.take_awaited()
    }

    #[test]
    fn only_a_thread_that_was_busy_twice_in_a_row_is_awaited() {
        let mut backoff = Backoff::default();
        let stops = [Some(7), Some(7), Some(7), Some(8), None, Some(8), Some(8)];
        let awaited = stops.map(|tid| Some(awaited_after(&mut backoff, tid, Duration::ZERO)?.threads[0].tid));
        assert_eq!(awaited, [None, Some(7), Some(7), None, None, None, Some(8)]);
        assert_eq!(backoff.take_awaited(), None);
    }

    #[test]
    fn all_threads_that_were_blocked_in_the_last_stops_are_awaited_for_longer_each_time() {
        let mut backoff = Backoff::default();
        let awaited = [&[1, 2][..], &[2], &[3], &[1], &[], &[2]].map(|blocked| {
            backoff.note(Obstacles { first: None, blocked: blocked.iter().copied().map(thread).collect() });
            backoff.wait(Duration::ZERO, Instant::now() + Duration::from_hours(1));
            backoff.take_awaited().map(|awaited| (awaited.threads.len(), awaited.hold))
        });
        assert_eq!(awaited, [None, None, Some((3, HOLD_FIRST)), Some((3, 2 * HOLD_FIRST)), None, None]);
    }

    #[test]
    fn waits_do_not_overlap() {
        let (mut backoff, time) = (Backoff::default(), Duration::from_millis(5));
        let [_, first, second] = [(); 3].map(|()| awaited_after(&mut backoff, Some(7), time));
        assert!(second.unwrap().until >= first.unwrap().until + time);
    }
}
