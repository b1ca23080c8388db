//! Takes one step of a runbook.

use std::time::Duration;

use suture_fleet_api::act::{Command, Steering, Terms};
use suture_fleet_api::view::RolloutView;

use super::{Drill, Look, Person, SiteError};
use crate::command::{Template, Values, value};
use crate::condition::{Condition, describe};
use crate::file::Name;
use crate::scenario::{Action, Order, Step};

/// Compares the server's answer with the refusal that the step expects, if any.
fn as_expected(answer: Result<String, SiteError>, refused: Option<&str>) -> Result<String, String> {
    match (answer, refused) {
        (Ok(detail), None) => Ok(detail),
        (Ok(_), Some(_)) => Err("the server has accepted it".to_owned()),
        (Err(SiteError::Refused(why)), Some(wanted)) if why.contains(wanted) => Ok(format!("refused: {why}")),
        (Err(SiteError::Refused(why)), Some(_)) => Err(format!("refused for another reason: {why}")),
        (Err(error), _) => Err(error.to_string()),
    }
}

impl Drill<'_> {
    /// Returns what was seen. The target has all that the step names.
    pub(super) fn take(&mut self, step: &Step) -> Result<String, String> {
        let timeout = step.timeout.unwrap_or(self.target.timeout.max(step.within.unwrap_or_default()));
        let refused = step.refused.as_deref();
        match &step.action {
            Action::RollOut { bundle, plan, start } => {
                let earlier = self.current.clone();
                let answer = self.roll_out(bundle, plan, *start);
                if answer.is_err() {
                    self.current = earlier;
                }
                as_expected(answer, refused)
            }
            Action::Wait(condition) => self.wait(condition, timeout),
            Action::Steer { order, ahead } => {
                let (request, detail) = self.steering(*order, *ahead, timeout)?;
                let by = if *order == Order::Activate { Person::Approver } else { Person::Commander };
                let command = Command::Steer { rollout: self.current.clone(), request };
                as_expected(self.act(by, command).map(|()| detail), refused)
            }
            Action::Inject(name) => {
                let fault = &self.target.faults[name];
                let values = self.values(&[&fault.inject, &fault.heal], timeout)?;
                // A command that fails may have done a part of its work.
                self.faults.push((name.0.clone(), fault.heal.fill(&values)));
                self.site.run(&fault.inject.fill(&values), timeout).map_err(|why| why.to_string())?;
                let values: Vec<_> = values.iter().map(|(name, value)| format!("{name} {value}")).collect();
                Ok(values.join(", "))
            }
            Action::Heal(name) => {
                for (_, heal) in self.faults.iter().filter(|(fault, _)| *fault == name.0) {
                    self.site.run(heal, timeout).map_err(|why| why.to_string())?;
                }
                self.faults.retain(|(fault, _)| *fault != name.0);
                Ok(String::new())
            }
            Action::Check { probe, answer } => self.check(&probe.0, *answer, timeout),
        }
    }

    pub(super) fn act(&mut self, by: Person, command: Command) -> Result<(), SiteError> {
        self.site.act(by, command, &format!("drill {}", self.scenario.name))
    }

    fn roll_out(&mut self, bundle: &Name, plan: &Name, start: bool) -> Result<String, SiteError> {
        let (bundle, plan) = self.site.upload(&self.target.bundles[bundle], &self.target.plans[plan])?;
        let rollout = format!("drill-{}-{}-{}", self.scenario.name, self.id, self.rollouts.len() + 1);
        // A request without an answer may have arrived.
        self.rollouts.push(rollout.clone());
        let created = self
            .act(Person::Commander, Command::Create { after: None, rollout: rollout.clone(), bundle, plan });
        if matches!(created, Err(SiteError::Refused(_))) {
            self.rollouts.pop();
        }
        created?;
        self.current.clone_from(&rollout);
        if start {
            self.act(
                Person::Commander,
                Command::Steer { rollout: rollout.clone(), request: Steering::Start },
            )?;
        }
        Ok(rollout)
    }

    fn wait(&mut self, condition: &Condition, timeout: Duration) -> Result<String, String> {
        self.until(timeout, |drill| match (drill.site.rollout(&drill.current), condition.server_lost) {
            (Err(SiteError::Unavailable(_)), Some(true)) => Look::Done(String::new()),
            (Ok(_), Some(true)) => Look::NotYet("the server still answers".to_owned()),
            (Ok(view), _) if condition.holds(&view) => Look::Done(describe(&view)),
            (Ok(view), _) if condition.is_hopeless(&view) => Look::Never(describe(&view)),
            (Ok(view), _) => Look::NotYet(describe(&view)),
            (Err(SiteError::Unavailable(why)), _) => Look::NotYet(why),
            (Err(error), _) => Look::Never(error.to_string()),
        })
    }

    /// Waits until `read` finds what it needs in the current rollout.
    fn read<T>(
        &mut self,
        timeout: Duration,
        read: impl Fn(&RolloutView) -> Result<T, String>,
    ) -> Result<T, String> {
        self.until(timeout, |drill| match drill.site.rollout(&drill.current) {
            Ok(view) => read(&view).map_or_else(Look::NotYet, Look::Done),
            Err(SiteError::Unavailable(why)) => Look::NotYet(why),
            Err(error) => Look::Never(error.to_string()),
        })
    }

    fn steering(
        &mut self,
        order: Order,
        ahead: Option<u32>,
        timeout: Duration,
    ) -> Result<(Steering, String), String> {
        let ahead = ahead.map_or(self.target.ahead, u64::from);
        let request = match order {
            Order::Start => Steering::Start,
            Order::Pause => Steering::Pause,
            Order::Hold => Steering::Hold,
            Order::Resume => Steering::Resume,
            Order::Abort => Steering::Abort,
            Order::RollBack => Steering::RollBack(1),
            Order::RollBackNow => Steering::RollBackNow,
            Order::CallOff => Steering::CallOff,
            Order::Promote => Steering::Promote(self.read(timeout, |view| Ok(view.summary.stage))?),
            Order::Arm | Order::Activate => {
                let terms = self.read(timeout, |view| {
                    let own = view.activation.as_ref().ok_or("the plan has no [activation]")?;
                    let at = if order == Order::Arm {
                        let position = own.position.ok_or("no node has said where the group is")?;
                        position.saturating_add(own.activation.wait).saturating_add(ahead)
                    } else {
                        own.at.ok_or("no point has been named")?
                    };
                    Ok(Terms { bundle: view.bundle.clone(), activation: own.activation.clone(), at })
                })?;
                let point = terms.point();
                return Ok((
                    if order == Order::Arm { Steering::Arm(terms) } else { Steering::Activate(terms) },
                    point,
                ));
            }
        };
        Ok((request, String::new()))
    }

    /// The values of all placeholders in `commands`, from one look at the rollout.
    fn values(&mut self, commands: &[&Template], timeout: Duration) -> Result<Values, String> {
        let names = || commands.iter().flat_map(|command| command.placeholders());
        match names().next() {
            None => Ok(Values::new()),
            Some(name) if self.current.is_empty() => {
                Err(format!("{{{name}}} needs a rollout, and there is none"))
            }
            Some(_) => self.read(timeout, |view| {
                names().map(|name| Ok((name.to_owned(), value(name, view)?))).collect()
            }),
        }
    }

    /// Waits until a probe gives `wanted`. Only the exit codes 0 and 1 are answers.
    pub(super) fn check(&mut self, probe: &str, wanted: bool, timeout: Duration) -> Result<String, String> {
        let probe = &self.target.probes[probe];
        let command = probe.fill(&self.values(&[probe], timeout)?);
        self.until(timeout, |drill| match (drill.site.run(&command, timeout), wanted) {
            (Ok(output), true) => Look::Done(output),
            (Err(SiteError::Refused(_)), false) => Look::Done(String::new()),
            (Ok(output), false) => Look::NotYet(format!("the probe says yes {output}")),
            (Err(error), _) => Look::NotYet(error.to_string()),
        })
    }
}
