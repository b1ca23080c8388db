//! Leaves the site as the drill found it. No failure and no signal ends this early.

use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::drill::Part;
use suture_fleet_api::view::RolloutState;
use suture_rollout::Progress;

use super::{Drill, Look, Person, SiteError};
use crate::command::Values;
use crate::condition::describe;
use crate::score::judged;

impl Drill<'_> {
    /// Faults come first, because a rollback needs the server and the agents.
    pub(super) fn clean_up(&mut self) {
        (self.is_cleaning_up, self.chain) = (true, None);
        let timeout = self.target.timeout;
        let faults = std::mem::take(&mut self.faults).into_iter().rev().map(|(name, heal)| {
            let healed = self.site.run(&heal, timeout);
            healed.map(|_| name.clone()).map_err(|why| format!("{name} may still be in effect: {why}"))
        });
        let healed = faults.collect();
        self.sum_up("heal the faults", healed);
        let rollouts =
            self.rollouts.clone().into_iter().rev().map(|name| {
                self.take_back(&name).map_err(|why| format!("{name} may still be in effect: {why}"))
            });
        let taken_back = rollouts.collect();
        self.sum_up("roll the rollouts back", taken_back);
        if let Some(reset) = &self.target.reset {
            let reset = self.site.run(&reset.fill(&Values::new()), timeout);
            self.sum_up("reset the site", vec![reset.map(|_| String::new()).map_err(|why| why.to_string())]);
        }
    }

    fn sum_up(&mut self, name: &str, results: Vec<Result<String, String>>) {
        if results.is_empty() {
            return;
        }
        let (done, failed): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
        let result = if failed.is_empty() {
            Ok(done.into_iter().flatten().filter(|text| !text.is_empty()).collect::<Vec<_>>().join(", "))
        } else {
            Err(failed.into_iter().filter_map(Result::err).collect::<Vec<_>>().join("; "))
        };
        self.add(judged(Part::CleanUp, name, result));
    }

    fn take_back(&mut self, name: &str) -> Result<String, String> {
        let (mut is_ordered, mut was_refused) = (false, false);
        self.until(self.target.timeout, |drill| {
            let view = match drill.site.rollout(name) {
                Ok(view) => view,
                Err(SiteError::NotFound(_)) => return Look::Done(String::new()),
                Err(trouble) => return Look::NotYet(trouble.to_string()),
            };
            let is_active =
                view.activation.as_ref().is_some_and(|own| own.progress == Some(Progress::Active));
            if view.summary.state == RolloutState::RolledBack {
                return Look::Done(String::new());
            } else if is_active && drill.scenario.is_irreversible {
                return Look::Done(format!("{name} stays, because its rule is active"));
            } else if !is_ordered {
                let command = Command::Steer { rollout: name.to_owned(), request: Steering::RollBack(1) };
                match drill.act(Person::Commander, command) {
                    Ok(()) => is_ordered = true,
                    // The rule may have become active since the look.
                    Err(SiteError::Refused(why)) if std::mem::replace(&mut was_refused, true) => {
                        return Look::Never(why);
                    }
                    Err(trouble) => return Look::NotYet(trouble.to_string()),
                }
            }
            Look::NotYet(describe(&view))
        })
    }
}
