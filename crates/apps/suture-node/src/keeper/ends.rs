//! Tells the step machine which processes have ended.

use std::time::Duration;

use suture_agent::{Child, End, Input};

use super::{Health, Keeper};
use crate::exits::ProcessExit;
use crate::observe;

/// The time that a daemon gets for its second fork, before it is looked for.
const DAEMON_AFTER: Duration = Duration::from_millis(100);

impl Keeper {
    pub(crate) fn knows(&self, pid: i32) -> bool {
        self.agent.processes().any(|known| known == pid)
    }

    pub(crate) fn exited(&mut self, exit: &ProcessExit, end: End) {
        let pid = exit.pid;
        self.observer.ended(pid);
        self.gone.remove(&pid);
        let end = if self.health() == Health::Leaving { End::Well } else { end };
        if self.knows(pid) {
            if exit.has_forked && exit.fork.is_none() && exit.status == 0 {
                self.survey_due = self.survey_due.min(self.now() + DAEMON_AFTER);
            }
            self.step(Input::Ended { pid, end });
        } else if let Some(fork) = &exit.fork
            && matches!(end, End::Crashed(_) | End::Killed)
        {
            let ancestors = || fork.ancestors.iter().copied();
            let known = ancestors().filter(|ancestor| self.knows(*ancestor));
            let alive = known.chain(ancestors()).find_map(|pid| Some((pid, observe::program(pid)?)));
            if let Some((parent, program)) = alive {
                let (user, age) = (observe::user(parent), fork.at.elapsed());
                self.step(Input::ChildEnded(Child { parent, program, user, age, end }));
            }
        }
    }
}
