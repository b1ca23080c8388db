//! Spends the time between two stops: asleep, or waiting for the thread that prevented both of the
//! last two.

use std::time::{Duration, Instant};

use crate::stop_the_world::{Awaited, BusyThread};

/// What the last stops of an operation mean for the next.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    /// The thread that prevented the last stop.
    last: Option<BusyThread>,
    /// Whether it prevented the one before too.
    is_persistent: bool,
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
        self.awaited = self.last.filter(|_| self.is_persistent).map(|thread| Awaited { thread, until });
        self.not_before = self.awaited.map(|awaited| awaited.until);
        if self.awaited.is_none() {
            std::thread::sleep(until.saturating_duration_since(Instant::now()));
        }
    }

    /// The thread that the next stop waits for.
    pub(crate) fn take_awaited(&mut self) -> Option<Awaited> {
        self.awaited.take()
    }

    /// Notes which thread prevented a stop.
    pub(crate) fn note(&mut self, busy: Option<BusyThread>) {
        self.is_persistent = busy.zip(self.last).is_some_and(|(now, before)| now.tid == before.tid);
        self.last = busy;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn awaited_after(backoff: &mut Backoff, tid: Option<i32>, time: Duration) -> Option<Awaited> {
        backoff.note(tid.map(|tid| BusyThread { tid, way_out: 1, blocked_signals: 0 }));
        backoff.wait(time, Instant::now() + Duration::from_hours(1));
        backoff.take_awaited()
    }

    #[test]
    fn only_a_thread_that_was_busy_twice_in_a_row_is_awaited() {
        let mut backoff = Backoff::default();
        let stops = [Some(7), Some(7), Some(7), Some(8), None, Some(8), Some(8)];
        let awaited = stops.map(|tid| Some(awaited_after(&mut backoff, tid, Duration::ZERO)?.thread.tid));
        assert_eq!(awaited, [None, Some(7), Some(7), None, None, None, Some(8)]);
        assert_eq!(backoff.take_awaited(), None);
    }

    #[test]
    fn waits_do_not_overlap() {
        let (mut backoff, time) = (Backoff::default(), Duration::from_millis(5));
        let [_, first, second] = [(); 3].map(|()| awaited_after(&mut backoff, Some(7), time));
        assert!(second.unwrap().until >= first.unwrap().until + time);
    }
}
