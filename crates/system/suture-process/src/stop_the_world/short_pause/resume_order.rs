//! Releases threads in an order that preserves their run queue positions.
//!
//! With more runnable threads than CPUs, shuffling the queue makes some wait an extra round,
//! however short the stop. EEVDF saves a dequeued thread's lag from the queue average and restores
//! it relative to the new average. See `update_entity_lag` and `place_entity` in
//! kernel/sched/fair.c.
//!
//! Positions are therefore preserved exactly if threads return in reverse order. The first to
//! return finds an empty queue, just as it left one. Threads are dequeued as they stop, and
//! `/proc/PID/task/TID/sched` gives that time.
//!
//! Without that file the order is arbitrary. The stop is the same, but some threads wait longer
//! afterwards.

use std::cmp::Reverse;

use crate::proc;
use crate::tracee::Tracee;

/// For shorter queues the order is not worth reading.
const QUEUE_LEN_MIN: usize = 8;

/// The inputs that decide the order.
pub(crate) struct ResumeOrder {
    pid: i32,
    /// Whether most threads were in a run queue.
    is_ordered: bool,
}

impl ResumeOrder {
    /// `ran` of the `all` threads of `pid` were runnable when stopped. Reading a thread's stop time
    /// costs as much as stopping it, which does not pay if many were blocked.
    pub(crate) fn new(pid: i32, ran: usize, all: usize) -> Self {
        Self { pid, is_ordered: ran >= QUEUE_LEN_MIN && ran > all / 2 }
    }

    /// The sort key for release: runnable threads first, starting with the last one stopped.
    pub(crate) fn place(&self, thread: &Tracee) -> impl Ord + use<> {
        let ran = thread.is_stopped() && thread.is_running();
        let stopped = if self.is_ordered && ran { proc::last_run_ns(self.pid, thread.tid) } else { None };
        (!ran, Reverse(stopped))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;
    use crate::cpus::pin_to_one_cpu;
    use crate::sys;
    use crate::tracee::Stop;

    /// A stopped thread that was running (`has_run`) or in a system call.
    fn stopped(tid: i32, has_run: bool) -> Tracee {
        let mut thread = Tracee::new(tid);
        thread.stop = Some(Stop::Event);
        thread.registers.orig_rax = if has_run { u64::MAX } else { 0 };
        thread.registers.rax = -i64::from(libc::EINTR) as u64;
        thread
    }

    #[test]
    fn running_threads_resume_in_reverse_order_before_blocked_ones() {
        // The clocks of two CPUs' queues may differ by more than a time slice.
        pin_to_one_cpu();
        let pid = std::process::id() as i32;
        let (done, ended) = mpsc::channel();
        let mut turns = Vec::new();
        let mut tids = Vec::new();
        for _ in 0..QUEUE_LEN_MIN {
            let (turn, turned) = mpsc::channel::<()>();
            let done = done.clone();
            std::thread::spawn(move || {
                let _ = done.send(sys::thread_id());
                while turned.recv().is_ok() {
                    let _ = done.send(0);
                }
            });
            tids.push(ended.recv().unwrap());
            turns.push(turn);
        }
        let has_turn = |index: usize| {
            turns[index].send(()).unwrap();
            ended.recv().unwrap();
            while proc::blocked_in(pid, tids[index]).is_none() {
                std::thread::yield_now();
            }
        };
        let order = [3, 1, 7, 0, 5, 2, 6, 4];
        order.into_iter().for_each(has_turn);
        assert!(proc::last_run_ns(pid, tids[0]).is_some(), "this test needs /proc/PID/sched");

        let queue = ResumeOrder::new(pid, QUEUE_LEN_MIN, QUEUE_LEN_MIN + 1);
        let mut threads: Vec<_> = tids.iter().map(|tid| stopped(*tid, true)).collect();
        threads.insert(0, stopped(sys::thread_id(), false));
        threads.sort_by_cached_key(|thread| queue.place(thread));
        let sorted: Vec<_> = threads.iter().map(|thread| thread.tid).collect();

        let expected: Vec<_> = order.iter().rev().map(|index| tids[*index]).collect();
        assert_eq!(sorted, [expected, vec![sys::thread_id()]].concat());
    }

    #[test]
    fn few_running_threads_are_not_ordered() {
        let is_ordered = |ran, all| ResumeOrder::new(0, ran, all).is_ordered;
        assert!(is_ordered(64, 64) && is_ordered(33, 64));
        assert!(!is_ordered(32, 64) && !is_ordered(7, 7));
    }
}
