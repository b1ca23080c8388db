//! A barrier for tracer threads that tolerates a panic.
//!
//! The standard barrier would wait forever, with the target process stopped. This one continues and
//! reports the lost member, whose tracees the kernel has detached.

use std::sync::{Condvar, Mutex, PoisonError};

/// A barrier whose members may leave.
#[derive(Debug)]
pub(super) struct Barrier {
    meeting: Mutex<Meeting>,
    changed: Condvar,
}

#[derive(Debug)]
struct Meeting {
    members: usize,
    waiting: usize,
    round: u64,
    is_one_lost: bool,
}

/// Membership; whoever drops it leaves.
#[derive(Debug)]
pub(super) struct Member<'r>(&'r Barrier);

impl Barrier {
    /// For `members`, each of which must [`join`](Self::join) once.
    pub(super) fn new(members: usize) -> Self {
        let meeting = Meeting { members, waiting: 0, round: 0, is_one_lost: false };
        Self { meeting: Mutex::new(meeting), changed: Condvar::new() }
    }

    /// Becomes one of the members.
    pub(super) fn join(&self) -> Member<'_> {
        Member(self)
    }

    /// Records that one member will never join.
    pub(super) fn mark_member_absent(&self) {
        self.leave(true);
    }

    fn leave(&self, is_lost: bool) {
        let mut meeting = self.meeting.lock().unwrap_or_else(PoisonError::into_inner);
        meeting.members -= 1;
        meeting.is_one_lost |= is_lost;
        if meeting.waiting > 0 && meeting.waiting >= meeting.members {
            meeting.next_round();
            self.changed.notify_all();
        }
    }
}

impl Member<'_> {
    /// Waits for all other members. Returns whether none has been lost so far.
    pub(super) fn meet(&self) -> bool {
        let mut meeting = self.0.meeting.lock().unwrap_or_else(PoisonError::into_inner);
        meeting.waiting += 1;
        if meeting.waiting >= meeting.members {
            meeting.next_round();
            // That is a system call, even if nobody waits.
            if meeting.members > 1 {
                self.0.changed.notify_all();
            }
        } else {
            let round = meeting.round;
            let met = self.0.changed.wait_while(meeting, |meeting| meeting.round == round);
            meeting = met.unwrap_or_else(PoisonError::into_inner);
        }
        !meeting.is_one_lost
    }
}

impl Meeting {
    fn next_round(&mut self) {
        self.waiting = 0;
        self.round += 1;
    }
}

impl Drop for Member<'_> {
    fn drop(&mut self) {
        self.0.leave(std::thread::panicking());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn nobody_goes_on_before_the_last_has_come() {
        const MEMBERS: usize = 4;
        let (barrier, come) = (Barrier::new(MEMBERS), AtomicUsize::new(0));
        std::thread::scope(|scope| {
            for _ in 0..MEMBERS {
                scope.spawn(|| {
                    let member = barrier.join();
                    for round in 1..=200 {
                        come.fetch_add(1, Ordering::SeqCst);
                        assert!(member.meet());
                        assert!(come.load(Ordering::SeqCst) >= round * MEMBERS);
                        assert!(member.meet());
                    }
                });
            }
        });
    }

    #[test]
    fn a_member_that_panics_is_reported_as_lost() {
        let barrier = Barrier::new(3);
        std::thread::scope(|scope| {
            let lost = scope.spawn(|| {
                let _member = barrier.join();
                std::panic::resume_unwind(Box::new(()));
            });
            let others: Vec<_> = (0..2).map(|_| scope.spawn(|| barrier.join().meet())).collect();
            assert!(lost.join().is_err());
            let met: Vec<bool> = others.into_iter().map(|other| other.join().unwrap()).collect();
            assert_eq!(met, [false, false]);
        });
    }
}
