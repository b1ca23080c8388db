//! Tracks the user-space positions of off-CPU threads.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use crate::cpus::Cpus;
use crate::proc::{self, ThreadPosition};
use crate::stack_check::{OffCpu, StackCheck};
use crate::sys::{self, ContextSwitches, Event, SwitchedOut};

/// The threads of a process, each with its position at its last context switch.
pub(super) struct ThreadTracker {
    pid: i32,
    switches: ContextSwitches,
    threads: BTreeMap<i32, Thread>,
    /// Whether one of them has had a child that is a process of its own, perhaps in the same memory
    /// (`vfork`).
    has_child: bool,
}

struct Thread {
    /// An address in the thread descriptor, which never moves.
    descriptor: u64,
    /// When it last left a CPU, since it is watched.
    left_ns: u64,
    /// Its position, valid while it is off CPU.
    state: ThreadState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ThreadState {
    /// It has been on CPU throughout, or its position is unavailable.
    Unknown,
    /// At this position, not checked yet.
    At(ThreadPosition),
    /// Outside forbidden code.
    Clear,
    /// Perhaps in forbidden code.
    MaybeBusy,
    /// About to end, or has exited.
    Ending,
}

impl Thread {
    fn unknown(tid: i32) -> Self {
        Self { descriptor: sys::descriptor(tid).unwrap_or_default(), left_ns: 0, state: ThreadState::Unknown }
    }

    /// Records a context switch. Records from different CPUs may arrive out of order.
    fn leave(&mut self, left: &SwitchedOut) {
        if self.state != ThreadState::Ending && self.left_ns < left.at_ns {
            self.left_ns = left.at_ns;
            let place = left.place.map(|(pc, stack_pointer)| ThreadPosition { pc, stack_pointer });
            self.state = place.map_or(ThreadState::Unknown, ThreadState::At);
        }
    }
}

/// Counts over all threads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ThreadCounts {
    /// All tracked threads.
    pub(super) total: usize,
    /// Threads switched out since the previous check.
    pub(super) moved: usize,
    /// Threads not known to be outside forbidden code.
    pub(super) unclear: usize,
}

/// Sample size for estimating whether most threads are blocked.
const SAMPLE: usize = 16;

/// Whether most sampled threads are blocked. Otherwise a CPU hold gains nothing.
fn do_most_sleep(pid: i32, tids: &[i32]) -> bool {
    let sample: Vec<&i32> = tids.iter().step_by(tids.len().div_ceil(SAMPLE).max(1)).collect();
    let blocked = sample.iter().filter(|tid| ThreadPosition::of(pid, ***tid).is_some()).count();
    blocked > sample.len() / 2
}

/// Threads to query between two reads of the ring buffers, which hold thousands of records.
const SOME: usize = 32;

impl ThreadTracker {
    /// Starts recording context switches, then reads the position of each of `tids`. A thread that
    /// stays off CPU keeps that position. Returns `None` if most threads are running or one is
    /// traced.
    ///
    /// # Errors
    /// The kernel lacks support or denies permission.
    pub(super) fn begin(pid: i32, tids: &[i32], cpus: &Cpus) -> io::Result<Option<Self>> {
        if !do_most_sleep(pid, tids) {
            return Ok(None);
        }
        let switches = ContextSwitches::watch(&cpus.numbers)?;
        let threads = tids.iter().map(|tid| (*tid, Thread::unknown(*tid))).collect();
        let mut tracker = Self { pid, switches, threads, has_child: false };
        for tids in tids.chunks(SOME) {
            for tid in tids {
                if proc::is_traced(pid, *tid) {
                    return Ok(None);
                }
                tracker.ask(*tid);
            }
            tracker.catch_up()?;
        }
        Ok(Some(tracker))
    }

    /// Reads the position of a blocked thread, valid until its next context switch. If that switch
    /// preceded the query, its record is read later and agrees.
    fn ask(&mut self, tid: i32) {
        if let (Some(place), Some(thread)) = (ThreadPosition::of(self.pid, tid), self.threads.get_mut(&tid)) {
            thread.state = ThreadState::At(place);
        }
    }

    /// Processes the thread creations, exits and context switches since the last call.
    fn catch_up(&mut self) -> io::Result<()> {
        let (own, threads, has_child) = (self.pid, &mut self.threads, &mut self.has_child);
        let mut created = Vec::new();
        self.switches.drain(|event| match event {
            Event::SwitchedOut(left) => {
                if let Some(thread) = threads.get_mut(&left.tid) {
                    thread.leave(&left);
                }
            }
            // The id of an exited thread may be reused.
            Event::Created { pid, tid, .. } if pid == own => created.push(tid),
            Event::Created { parent, .. } => *has_child |= parent == own,
            Event::Ending { tid } => {
                if let Some(thread) = threads.get_mut(&tid) {
                    thread.state = ThreadState::Ending;
                }
            }
        })?;
        for tid in created {
            self.threads.insert(tid, Thread::unknown(tid));
            // Its context switch may be in a ring buffer that was read before its creation record.
            self.ask(tid);
        }
        Ok(())
    }

    /// Processes new events and checks the affected threads.
    ///
    /// # Errors
    /// Events may have been lost.
    pub(super) fn check(&mut self, checker: &mut dyn StackCheck) -> io::Result<ThreadCounts> {
        self.catch_up()?;
        self.forget_ended();
        let mut moved: Vec<(&mut Thread, OffCpu)> = Vec::new();
        let mut seen = ThreadCounts { total: self.threads.len(), ..ThreadCounts::default() };
        for (tid, thread) in &mut self.threads {
            match thread.state {
                ThreadState::Clear => {}
                ThreadState::At(place) if sys::is_ordinary(*tid) => {
                    let off_cpu = OffCpu { place, descriptor: thread.descriptor };
                    moved.push((thread, off_cpu));
                }
                // A real-time thread would run despite the CPU stopper.
                ThreadState::At(_) | ThreadState::Unknown | ThreadState::MaybeBusy | ThreadState::Ending => {
                    seen.unclear += 1;
                }
            }
        }
        seen.moved = moved.len();
        let positions: Vec<OffCpu> = moved.iter().map(|(_, off_cpu)| *off_cpu).collect();
        for ((thread, _), is_clear) in moved.into_iter().zip(checker.are_clear(&positions)) {
            thread.state = if is_clear { ThreadState::Clear } else { ThreadState::MaybeBusy };
            seen.unclear += usize::from(!is_clear);
        }
        Ok(seen)
    }

    /// Whether a thread has created a child process, which may share the memory.
    pub(super) fn has_child(&self) -> bool {
        self.has_child
    }

    /// Forgets exited threads. The kernel reports an exit before it is complete.
    fn forget_ended(&mut self) {
        let pid = self.pid;
        self.threads.retain(|tid, thread| match thread.state {
            ThreadState::Ending | ThreadState::Unknown => proc::has_thread(pid, *tid),
            ThreadState::At(_) | ThreadState::Clear | ThreadState::MaybeBusy => true,
        });
    }

    /// Total CPU time of the threads. While it is constant, none runs.
    pub(super) fn run_time(&self) -> io::Result<Duration> {
        sys::run_time(self.pid)
    }

    /// Whether all threads are tracked: the count matches and every tracked thread exists.
    pub(super) fn is_complete(&self) -> bool {
        proc::thread_count(self.pid) == Some(self.threads.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use suture_livepatch::outcome::Refusal;

    use super::*;
    use crate::stack_check::Obstacle;
    use crate::tracee::Tracee;

    /// Reports every thread as quiescent and counts the checks.
    struct Count(usize);

    impl StackCheck for Count {
        fn check(&mut self, tracees: &[&Tracee]) -> Vec<Option<Obstacle>> {
            tracees.iter().map(|_| None).collect()
        }

        fn are_clear(&mut self, off_cpu: &[OffCpu]) -> Vec<bool> {
            self.0 += off_cpu.len();
            vec![true; off_cpu.len()]
        }

        fn refusal(&self, _: &Tracee, _: Obstacle) -> Refusal {
            Refusal::NotApplied
        }
    }

    /// A thread that sleeps until it is told to end.
    struct Sleeper {
        tid: i32,
        end: Sender<()>,
        thread: std::thread::JoinHandle<()>,
    }

    impl Sleeper {
        fn start() -> Self {
            let (end, ended): (Sender<()>, Receiver<()>) = channel();
            let (gone, come) = channel();
            let thread = std::thread::spawn(move || {
                gone.send(sys::thread_id()).unwrap();
                let _ = ended.recv();
            });
            let tid = come.recv().unwrap();
            while proc::blocked_in(std::process::id() as i32, tid).is_none() {
                std::thread::yield_now();
            }
            Self { tid, end, thread }
        }

        fn end(self) {
            self.end.send(()).unwrap();
            self.thread.join().unwrap();
            // `join` returns before the kernel has removed the thread.
            while proc::has_thread(std::process::id() as i32, self.tid) {
                std::thread::yield_now();
            }
        }
    }

    /// Whether this test is alone in its process. If not, reruns it in a new one, which must
    /// succeed. The tracker would otherwise see the threads of other tests.
    fn is_alone(test: &str) -> bool {
        const ALONE: &str = "SUTURE_TEST_ALONE";
        if std::env::var_os(ALONE).is_some() {
            return true;
        }
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        let ran = command.args([test, "--exact", "--test-threads=1"]).env(ALONE, "1").output().unwrap();
        let told = String::from_utf8_lossy(&ran.stdout);
        assert!(ran.status.success() && told.contains("1 passed"), "{told}");
        false
    }

    /// A thread that exits right after waking leaves no record with its id. A new thread then makes
    /// the count match again.
    #[test]
    fn a_thread_created_as_another_exits_is_seen() {
        if !is_alone("stop_the_world::short_pause::off_cpu::tests::a_thread_created_as_another_exits_is_seen")
        {
            return;
        }
        let pid = std::process::id() as i32;
        let mut sleepers: Vec<Sleeper> = (0..12).map(|_| Sleeper::start()).collect();
        let tids: Vec<i32> = sleepers.iter().map(|sleeper| sleeper.tid).collect();
        let begun = ThreadTracker::begin(pid, &tids, &Cpus::online().unwrap());
        let mut tracker = begun.expect("this test needs root").expect("all threads are blocked");
        let mut count = Count(0);
        let seen = tracker.check(&mut count).unwrap();
        assert_eq!((seen.total, seen.unclear, count.0), (12, 0, 12));
        for round in 1..=20 {
            sleepers.remove(0).end();
            let newcomer = Sleeper::start();
            let seen = tracker.check(&mut count).unwrap();
            assert_eq!((seen.total, seen.unclear, count.0), (12, 0, 12 + round), "round {round}");
            assert!(tracker.threads.contains_key(&newcomer.tid));
            sleepers.push(newcomer);
        }
        assert!(!tracker.has_child());
        std::process::Command::new("/bin/true").status().unwrap();
        tracker.check(&mut count).unwrap();
        assert!(tracker.has_child(), "a child may run in its parent's memory");
        sleepers.into_iter().for_each(Sleeper::end);
    }
}
