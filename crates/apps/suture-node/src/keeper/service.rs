//! The part of a keeper that only an instance has: requests from inside, and what the cluster says about its health.

use std::time::Duration;

use suture_agent::member::Event;
use suture_agent::{Check, Input, Probe};
use suture_fleet_api::instance::Incarnation;

use super::Keeper;
use crate::messages::{Answer, Message};

/// After a change, the readiness is asked for in the usual rhythm for so long.
const UNREST: Duration = Duration::from_secs(15);

/// The service of an instance.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Service {
    /// Its lasting processes, the oldest first.
    pub(crate) pids: Vec<i32>,
    pub(crate) incarnation: Option<Incarnation>,
    pub(crate) health: Health,
    /// Why it should get no new patch now.
    pub(crate) absence: Option<String>,
    /// Whether its groups have been looked for.
    pub(crate) is_recognised: bool,
}

/// What the cluster says about a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Health {
    #[default]
    Ready,
    Unready,
    /// Its pod is being deleted, so no failure counts.
    Leaving,
    /// The cluster can't be asked.
    Unknown,
}

impl Keeper {
    pub(crate) fn set_service(&mut self, service: Service) {
        if self.service.as_ref() == Some(&service) {
            return;
        }
        let (absence, health) = (service.absence.clone(), service.health);
        if self.service.replace(service).is_some_and(|earlier| earlier.health != health) {
            // By now it has loaded its libraries.
            self.observer.forget_processes();
        }
        self.survey_due = Duration::ZERO;
        self.step_member(Event::Absent(absence));
        self.stir();
    }

    pub(super) fn health(&self) -> Health {
        self.service.as_ref().map_or_default(|service| service.health)
    }

    /// Runs a job on a thread that reaches the service.
    pub(super) fn ask_service<T: Send>(
        &self,
        job: impl FnOnce() -> Result<T, String> + Send + 'static,
        answer: impl FnOnce(Result<T, String>) -> Answer + Send + 'static,
    ) {
        let (id, main) = (self.id, self.service.as_ref().map(|service| service.pids.first().copied()));
        self.context.in_thread(move || {
            let result = match main {
                None => job(),
                Some(None) => Err("the service doesn't run".to_owned()),
                Some(Some(pid)) => suture_signals::inside(pid, job).flatten(),
            };
            Message::Keeper(id, answer(result))
        });
    }

    pub(super) fn check(&mut self, bundle: String, check: usize, question: Check, pids: Vec<i32>) {
        if question.probe == Probe::Ready {
            self.check_readiness(bundle, check);
        } else {
            self.ask_service(
                move || suture_signals::check(&question, &pids),
                move |answer| Answer::Checked { bundle, check, answer },
            );
        }
    }

    /// The cluster tells each change, so a proven patch in a ready pod waits for one.
    fn check_readiness(&mut self, bundle: String, check: usize) {
        let is_at_rest = self.calm_from <= self.now() && self.agent.memory().has_passed(&bundle);
        let answer = match self.health() {
            Health::Ready if !is_at_rest => Ok(()),
            Health::Unready => Err("the container is not ready".to_owned()),
            _ => return self.waiting_checks.push((bundle, check)),
        };
        let _ = self.context.sender.send(Message::Keeper(self.id, Answer::Checked { bundle, check, answer }));
    }

    /// Notes a change that the checks must follow.
    pub(super) fn stir(&mut self) {
        self.calm_from = self.now() + UNREST;
        for (bundle, check) in std::mem::take(&mut self.waiting_checks) {
            self.check_readiness(bundle, check);
        }
    }

    pub(super) fn checked(&mut self, bundle: String, check: usize, answer: Result<(), String>) {
        let answer = if self.health() == Health::Leaving { Ok(()) } else { answer };
        self.step(Input::Checked { bundle, check, answer });
    }
}
