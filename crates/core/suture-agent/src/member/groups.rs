//! Keeps what the node's members say about their groups, and drops what an operation has outdated.

use std::time::Duration;

use suture_rollout::Membership;

use super::messages::Task;
use crate::settings::GroupSettings;

const ASK_EVERY: Duration = Duration::from_secs(1);

/// The members that have a preset.
#[derive(Debug, Default)]
pub(super) struct Groups {
    watches: Vec<Watch>,
    last_ticket: u64,
}

#[derive(Debug)]
struct Watch {
    settings: GroupSettings,
    last: Membership,
    /// The question whose answer counts.
    ticket: Option<u64>,
    /// When the next question is due, or the open one is overdue.
    due: Option<Duration>,
}

impl Groups {
    /// Members whose settings are unchanged keep their last answer.
    pub(super) fn configure(&mut self, groups: &[GroupSettings]) {
        let mut old = std::mem::take(&mut self.watches);
        for settings in groups.iter().filter(|settings| settings.preset.is_some()) {
            let known = old.iter().position(|watch| watch.settings == *settings);
            self.watches.push(known.map_or_else(|| Watch::new(settings), |at| old.remove(at)));
        }
    }

    /// Forgets all answers, also those that are on their way, and asks again at once.
    pub(super) fn outdate(&mut self) {
        for watch in &mut self.watches {
            watch.fail("the member has not answered since the last operation");
            (watch.ticket, watch.due) = (None, Some(Duration::ZERO));
        }
    }

    pub(super) fn take(&mut self, ticket: u64, answer: Result<Membership, String>, now: Duration) {
        let Some(watch) = self.watches.iter_mut().find(|watch| watch.ticket == Some(ticket)) else { return };
        (watch.ticket, watch.due) = (None, Some(now + ASK_EVERY));
        match answer {
            Ok(membership) => watch.last = membership,
            Err(why) => watch.fail(&why),
        }
    }

    pub(super) fn ask(&mut self, now: Duration, tasks: &mut Vec<Task>) {
        for watch in self.watches.iter_mut().filter(|watch| watch.due.is_some_and(|due| due <= now)) {
            let timeout = 2 * watch.settings.timeout;
            if watch.ticket.is_some() {
                watch.fail(&format!("the member has not answered within {} ms", timeout.as_millis()));
                watch.due = None;
            } else {
                self.last_ticket += 1;
                (watch.ticket, watch.due) = (Some(self.last_ticket), Some(now + timeout));
                tasks.push(Task::Discover(self.last_ticket, Box::new(watch.settings.clone())));
            }
        }
    }

    pub(super) fn wake(&self) -> Option<Duration> {
        self.watches.iter().filter_map(|watch| watch.due).min()
    }

    pub(super) fn report(&self) -> Vec<Membership> {
        self.watches.iter().map(|watch| watch.last.clone()).collect()
    }
}

impl Watch {
    fn new(settings: &GroupSettings) -> Self {
        let last = Membership::default();
        let mut watch = Self { settings: settings.clone(), last, ticket: None, due: Some(Duration::ZERO) };
        watch.fail("the member has not answered yet");
        watch
    }

    /// Only the names stay.
    fn fail(&mut self, why: &str) {
        let (group, member) = (self.settings.name.clone(), std::mem::take(&mut self.last.member));
        self.last =
            Membership { group, member, problem: Some(super::view::short(why)), ..Membership::default() };
    }
}
