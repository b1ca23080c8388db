//! The real agent's step machines, with a disk that never fails.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use suture_agent::member::{Assignments, Event, Member, Task};
use suture_agent::{Agent, Effect, Input, Memory, Settings};

use crate::people::{FLEET, SIGNERS};

/// More tasks than this in a row are left for the next turn, so that an agent in a loop fails by liveness.
pub(crate) const TASKS_MAX: usize = 1000;

/// What outlives an agent.
#[derive(Clone)]
pub(crate) struct Disk {
    assignments: String,
    /// The bundles that are ordered on.
    on: BTreeSet<String>,
    memory: Memory,
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            assignments: Assignments::new(FLEET).to_json(),
            on: BTreeSet::new(),
            memory: Memory::default(),
        }
    }
}

pub(crate) struct Running {
    pub(crate) agent: Agent,
    pub(crate) member: Member,
    pub(crate) disk: Disk,
    /// The time since its start.
    pub(crate) now: Duration,
    /// What the machine has yet to do for it.
    pub(crate) tasks: VecDeque<Task>,
}

/// Settings with one rule, for the program `web`. `more` follows that rule.
pub(crate) fn settings(more: &str) -> Settings {
    let text = format!(
        "version = 1\n[server]\nurls = ['https://server.invalid']\nca = 'ca.pem'\n\
         [[patch]]\nbundle = '*'\nnames = ['web']\n{more}"
    );
    Settings::parse(&text).expect("the settings are valid")
}

impl Running {
    pub(crate) fn start(disk: Disk, settings: &Settings) -> Self {
        let mut agent = Agent::new(disk.memory.clone());
        let assignments = Assignments::parse(&disk.assignments, FLEET, |bundle| disk.on.contains(bundle));
        let member = Member::new(assignments.expect("the agent reads what it wrote"), &mut agent);
        let mut running = Self { agent, member, disk, now: Duration::ZERO, tasks: [Task::Survey].into() };
        running.input(Input::Settings(settings.clone()));
        running.give(Event::Trust(Ok(SIGNERS.clone())));
        running
    }

    pub(crate) fn input(&mut self, input: Input) {
        self.give(Event::Local(input));
    }

    pub(crate) fn give(&mut self, event: Event) {
        let mut has_stored = false;
        for task in self.member.step(&mut self.agent, event, self.now) {
            match task {
                Task::Store => {
                    let on = self.member.assignments().bundles().filter(|(_, is_on)| *is_on);
                    self.disk.on = on.map(|(bundle, _)| bundle.to_owned()).collect();
                    (self.disk.assignments, has_stored) = (self.member.assignments().to_json(), true);
                }
                Task::Local(Effect::Remember) => self.disk.memory = self.agent.memory().clone(),
                Task::Survey if self.tasks.contains(&task) => {}
                task => self.tasks.push_back(task),
            }
        }
        if has_stored {
            self.give(Event::Stored(Ok(())));
        }
    }

    /// Whether a timer has run out.
    pub(crate) fn is_due(&self) -> bool {
        let mut timers = self.agent.wake(Duration::ZERO).into_iter().chain(self.member.wake(Duration::ZERO));
        timers.any(|due| due <= self.now)
    }
}
