//! A scenario file: the steps of a runbook and what is expected of them, for any site.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use toml::Spanned;

use crate::condition::Condition;
use crate::file::{self, FileError, Mistake, Name, Span};
use crate::target::{CHAIN, Target, WRITES};

/// With so many steps, a report still fits into one entry of the log.
const STEPS_MAX: usize = 32;

/// A runbook with its expectations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// Its name in schedules and reports.
    pub name: String,
    /// One sentence about it.
    pub about: String,
    /// Whether it activates a rule, which can't be taken back.
    pub is_irreversible: bool,
    pub(crate) steps: Vec<Step>,
    pub(crate) expect: Expect,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) name: String,
    pub(crate) action: Action,
    /// A part of the refusal that the step expects.
    pub(crate) refused: Option<String>,
    pub(crate) within: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    RollOut { bundle: Name, plan: Name, start: bool },
    Wait(Condition),
    Steer { order: Order, ahead: Option<u32> },
    Inject(Name),
    Heal(Name),
    Check { probe: Name, answer: bool },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Order {
    Start,
    Pause,
    Hold,
    Resume,
    Promote,
    Abort,
    RollBack,
    RollBackNow,
    Arm,
    Activate,
    CallOff,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent keys of the file")]
pub(crate) struct Expect {
    pub(crate) detected_within: Option<Span>,
    pub(crate) rolled_back_within: Option<Span>,
    pub(crate) canary_only: bool,
    pub(crate) nothing_patched: bool,
    pub(crate) restored: bool,
    pub(crate) no_height_missed: bool,
    pub(crate) halted_at_most: Option<Span>,
    pub(crate) no_fork: bool,
    pub(crate) nothing_lost: bool,
}

impl Expect {
    pub(crate) fn needs_chain(&self) -> bool {
        self.no_height_missed || self.halted_at_most.is_some() || self.no_fork
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(rename = "version")]
    _version: u32,
    name: Name,
    about: String,
    #[serde(default)]
    irreversible: bool,
    step: Vec<Spanned<WrittenStep>>,
    #[serde(default)]
    expect: Expect,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenStep {
    name: String,
    roll_out: Option<Name>,
    plan: Option<Name>,
    start: Option<bool>,
    wait: Option<Condition>,
    steer: Option<Order>,
    ahead: Option<u32>,
    inject: Option<Name>,
    heal: Option<Name>,
    check: Option<Name>,
    answer: Option<bool>,
    refused: Option<String>,
    within: Option<Span>,
    timeout: Option<Span>,
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

impl WrittenStep {
    fn step(self) -> Result<Step, String> {
        let (rolls_out, steers) = (self.roll_out.is_some(), self.steer.is_some());
        require(rolls_out == self.plan.is_some(), "`roll_out` and `plan` belong together; give both")?;
        require(rolls_out || self.start.is_none(), "`start` is only for `roll_out`; remove it")?;
        require(
            self.steer == Some(Order::Arm) || self.ahead.is_none(),
            "`ahead` is only for `arm`; remove it",
        )?;
        require(self.check.is_some() || self.answer.is_none(), "`answer` is only for `check`; remove it")?;
        require(
            rolls_out || steers || self.refused.is_none(),
            "`refused` is only for `roll_out` and `steer`; remove it",
        )?;
        require(
            self.check.as_ref().is_none_or(|probe| probe.0 != CHAIN),
            "the probe `chain` doesn't answer yes or no; use `no_fork` or `no_height_missed` in [expect]",
        )?;
        self.wait.as_ref().map_or(Ok(()), Condition::check)?;
        let (start, answer) = (self.start.unwrap_or(true), self.answer.unwrap_or(true));
        let actions = [
            self.roll_out.zip(self.plan).map(|(bundle, plan)| Action::RollOut { bundle, plan, start }),
            self.wait.map(Action::Wait),
            self.steer.map(|order| Action::Steer { order, ahead: self.ahead }),
            self.inject.map(Action::Inject),
            self.heal.map(Action::Heal),
            self.check.map(|probe| Action::Check { probe, answer }),
        ];
        let mut actions = actions.into_iter().flatten();
        let (Some(action), None) = (actions.next(), actions.next()) else {
            return Err(
                "a step does one thing; give one of roll_out, wait, steer, inject, heal, check".into()
            );
        };
        let (within, timeout) = (self.within.map(|span| span.0), self.timeout.map(|span| span.0));
        Ok(Step { name: self.name, action, refused: self.refused, within, timeout })
    }
}

impl Scenario {
    /// Reads a scenario file.
    pub fn parse(text: &str) -> Result<Self, FileError> {
        file::read(text, Self::of)
    }

    fn of(file: File) -> Result<Self, Mistake> {
        if !(1..=STEPS_MAX).contains(&file.step.len()) {
            let offset = file.step.get(STEPS_MAX).map_or(0, |step| step.span().start);
            return Err((offset, format!("a scenario has 1 to {STEPS_MAX} steps")));
        }
        let (mut steps, mut has_rollout, mut faults) = (Vec::new(), false, BTreeSet::new());
        for written in file.step {
            let offset = written.span().start;
            let step = written.into_inner().step().map_err(|what| (offset, what))?;
            let needs_rollout = require(has_rollout, "there is no rollout yet; put a `roll_out` step first");
            match &step.action {
                Action::RollOut { .. } => {
                    has_rollout |= step.refused.is_none();
                    Ok(())
                }
                Action::Steer { order: Order::Activate, .. }
                    if !file.irreversible && step.refused.is_none() =>
                {
                    Err("an activation can't be rolled back; write `irreversible = true` at the top".into())
                }
                Action::Wait(_) | Action::Steer { .. } => needs_rollout,
                Action::Inject(fault) => {
                    require(faults.insert(fault.clone()), "this fault is injected already; heal it first")
                }
                Action::Heal(fault) => require(faults.remove(fault), "no earlier step injects this fault"),
                Action::Check { .. } => Ok(()),
            }
            .map_err(|what| (offset, what))?;
            steps.push(step);
        }
        let (name, about, is_irreversible) = (file.name.0, file.about, file.irreversible);
        Ok(Self { name, about, is_irreversible, steps, expect: file.expect })
    }

    /// What it needs and `target` doesn't have, as keys of a target file.
    pub fn lacks(&self, target: &Target) -> Vec<String> {
        let mut lacks = BTreeSet::new();
        let mut need = |table: &str, name: &str, is_there: bool| {
            lacks.extend((!is_there).then(|| format!("{table}.{name}")));
        };
        for step in &self.steps {
            match &step.action {
                Action::RollOut { bundle, plan, .. } => {
                    need("bundles", &bundle.0, target.bundles.contains_key(bundle));
                    need("plans", &plan.0, target.plans.contains_key(plan));
                }
                Action::Steer { order: Order::Activate, .. } => {
                    need("keys", "approver", target.approver.is_some());
                }
                Action::Inject(fault) => need("faults", &fault.0, target.faults.contains_key(fault)),
                Action::Check { probe, .. } => need("probes", &probe.0, target.probes.contains_key(probe)),
                Action::Wait(_) | Action::Steer { .. } | Action::Heal(_) => {}
            }
        }
        if self.expect.needs_chain() && target.has_consensus {
            need("probes", CHAIN, target.probes.contains_key(CHAIN));
        }
        if self.expect.nothing_lost {
            need("probes", WRITES, target.probes.contains_key(WRITES));
        }
        lacks.into_iter().collect()
    }

    /// The paths of the bundles and plans that it uses at `target`.
    pub fn files<'t>(&self, target: &'t Target) -> Vec<(&'t str, &'t str)> {
        let files = self.steps.iter().filter_map(|step| match &step.action {
            Action::RollOut { bundle, plan, .. } => {
                Some((target.bundles.get(bundle)?.as_str(), target.plans.get(plan)?.as_str()))
            }
            _ => None,
        });
        files.collect()
    }
}
