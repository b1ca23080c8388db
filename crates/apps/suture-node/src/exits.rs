//! Finds out how a process has ended: who had forked it, and whether it was asked to stop.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use suture_agent::End;
use suture_host::processes::{ProcessEvent, StopSignals};

/// How many generations of forks are followed.
const ANCESTORS_MAX: usize = 4;
/// How long a process may take to stop. After 90 seconds, systemd kills it.
const STOP_WITHIN: Duration = Duration::from_mins(2);
/// The signals with which users and supervisors stop a program.
const STOPS: [Signal; 4] = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT];
/// The signals that tell of a fault in the program.
const FAULTS: [Signal; 7] = [
    Signal::SIGSEGV,
    Signal::SIGBUS,
    Signal::SIGILL,
    Signal::SIGFPE,
    Signal::SIGABRT,
    Signal::SIGTRAP,
    Signal::SIGSYS,
];

/// An event of the kernel that the event loop needs.
pub(crate) enum ProcessNews {
    Exec(i32),
    Exit(ProcessExit),
    Lost,
}

pub(crate) struct ProcessExit {
    pub(crate) pid: i32,
    /// Its `wait` status.
    pub(crate) status: i32,
    /// Where it came from, unless it has called `exec`.
    pub(crate) fork: Option<Fork>,
    pub(crate) has_forked: bool,
}

pub(crate) struct Fork {
    /// Those whose memory it has inherited, its parent first.
    pub(crate) ancestors: Vec<i32>,
    pub(crate) at: Instant,
}

/// The processes that were forked and have not called `exec`. An exit event doesn't name the parent
/// once that has collected the status.
#[derive(Default)]
pub(crate) struct Forks {
    children: HashMap<i32, Fork>,
    parents: HashSet<i32>,
}

impl Forks {
    pub(crate) fn take(&mut self, event: ProcessEvent) -> Option<ProcessNews> {
        match event {
            ProcessEvent::Fork { parent, child } => {
                let earlier = self.children.get(&parent).into_iter().flat_map(|fork| &fork.ancestors);
                let ancestors = [parent].into_iter().chain(earlier.copied()).take(ANCESTORS_MAX).collect();
                self.children.insert(child, Fork { ancestors, at: Instant::now() });
                self.parents.insert(parent);
                None
            }
            ProcessEvent::Exec(pid) => {
                self.children.remove(&pid);
                Some(ProcessNews::Exec(pid))
            }
            ProcessEvent::Exit { pid, status } => {
                let (fork, has_forked) = (self.children.remove(&pid), self.parents.remove(&pid));
                Some(ProcessNews::Exit(ProcessExit { pid, status, fork, has_forked }))
            }
            // Any of them may run another program by now.
            ProcessEvent::Lost => {
                *self = Self::default();
                Some(ProcessNews::Lost)
            }
        }
    }
}

/// The processes that were asked to stop or to reload, and when.
#[derive(Default)]
pub(crate) struct Requests {
    signals: Option<StopSignals>,
    asked: HashMap<i32, Duration>,
}

impl Requests {
    pub(crate) fn listen(&mut self, signals: StopSignals) {
        self.signals = Some(signals);
    }

    /// Returns those that were asked since the last call.
    pub(crate) fn hear(&mut self, now: Duration) -> Vec<i32> {
        let pids = self.signals.as_mut().map_or_default(StopSignals::receivers);
        self.asked.extend(pids.iter().map(|pid| (*pid, now)));
        pids
    }

    pub(crate) fn expire(&mut self, now: Duration) {
        self.asked.retain(|_, at| *at + STOP_WITHIN > now);
    }

    /// Classifies the `wait` status of a process.
    pub(crate) fn end(&mut self, pid: i32, status: i32) -> End {
        let was_asked = self.asked.remove(&pid).is_some();
        let (number, code) = (status & 0x7f, (status >> 8) & 0xff);
        // Shells and some programs exit with 128 plus the number of the signal.
        let signal = Signal::try_from(if number == 0 { code - 128 } else { number }).ok();
        let how = match number {
            0 => format!("exit code {code}"),
            _ => format!("signal {number} ({})", signal.map_or("unknown", Signal::as_str)),
        };
        match signal {
            Some(signal) if FAULTS.contains(&signal) => End::Crashed(how),
            _ if status == 0 || was_asked => End::Well,
            Some(signal) if STOPS.contains(&signal) => End::Well,
            Some(Signal::SIGKILL) => End::Killed,
            _ => End::Failed { how, may_be_asked: self.signals.is_none() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_faults_of_the_program_are_crashes() {
        let end = |status| Requests::default().end(1, status);
        for status in [0, 15, 2, 3, 143 << 8] {
            assert_eq!(end(status), End::Well, "{status}");
        }
        assert_eq!([end(9), end(137 << 8)], [End::Killed, End::Killed]);
        assert_eq!(end(0x8b), End::Crashed("signal 11 (SIGSEGV)".to_owned()));
        assert_eq!(end(134 << 8), End::Crashed("exit code 134".to_owned()));
        for (status, how) in
            [(1 << 8, "exit code 1"), (255 << 8, "exit code 255"), (13, "signal 13 (SIGPIPE)")]
        {
            assert_eq!(end(status), End::Failed { how: how.to_owned(), may_be_asked: true });
        }
    }

    #[test]
    fn a_request_to_stop_explains_each_end_but_a_crash_for_a_while() {
        let end = |status, after| {
            let mut requests = Requests { signals: None, asked: [(1, Duration::ZERO)].into() };
            requests.expire(Duration::from_secs(after));
            requests.end(1, status)
        };
        assert_eq!([end(1 << 8, 0), end(9, 90), end(9, 600)], [End::Well, End::Well, End::Killed]);
        assert!(matches!(end(11, 0), End::Crashed(_)));
    }

    #[test]
    fn a_child_descends_from_its_ancestors_until_it_runs_another_program() {
        let mut forks = Forks::default();
        for (parent, child) in [(1, 2), (2, 3), (2, 4)] {
            forks.take(ProcessEvent::Fork { parent, child });
        }
        forks.take(ProcessEvent::Exec(4));
        let ancestors = [2, 3, 4].map(|pid| match forks.take(ProcessEvent::Exit { pid, status: 11 }) {
            Some(ProcessNews::Exit(exit)) => exit.fork.map(|fork| fork.ancestors),
            _ => unreachable!(),
        });
        assert_eq!(ancestors, [Some(vec![1]), Some(vec![2, 1]), None]);
    }
}
