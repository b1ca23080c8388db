//! Tells the step machine which processes have ended, and which were asked to.

use std::time::Duration;

use suture_agent::{Child, End, Input};

use super::Driver;
use crate::exits::ProcessExit;
use crate::observe;

/// The time that a daemon gets for its second fork, before it is looked for.
const DAEMON_AFTER: Duration = Duration::from_millis(100);

impl Driver {
    pub(super) fn knows(&self, pid: i32) -> bool {
        self.agent.processes().any(|known| known == pid)
    }

    pub(super) fn hear_signals(&mut self) {
        for pid in self.requests.hear(self.now()) {
            if self.knows(pid) {
                self.step(Input::Interrupted(pid));
            }
        }
    }

    pub(super) fn exited(&mut self, exit: &ProcessExit) {
        let pid = exit.pid;
        self.observer.ended(pid);
        self.gone.remove(&pid);
        self.hear_signals();
        let end = self.requests.end(pid, exit.status);
        if self.knows(pid) {
            if exit.has_forked && exit.fork.is_none() && exit.status == 0 {
                self.due.processes = self.due.processes.min(self.now() + DAEMON_AFTER);
            }
            self.step(Input::Ended { pid, end });
        } else if let Some(fork) = &exit.fork
            && matches!(end, End::Crashed(_) | End::Killed)
        {
            let ancestors = || fork.ancestors.iter().copied();
            let known = ancestors().filter(|ancestor| self.knows(*ancestor));
            let alive = known.chain(ancestors()).find_map(|pid| Some((pid, observe::program(pid)?)));
            if let Some((parent, program)) = alive {
                self.step(Input::ChildEnded(Child { parent, program, age: fork.at.elapsed(), end }));
            }
        }
    }
}
