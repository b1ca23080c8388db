//! A rollout's plan, as a person writes it.

mod consensus;
mod gate;
mod values;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use suture_rollout::{Action, Class, Gate, Group, Labels, Method, Plan, Scope, Stage, Window};
use suture_text::page::clean;
use thiserror::Error;
use toml::Spanned;

use crate::gates::rule::GateRule;
use consensus::{ActivationTable, GroupTable};
use gate::GateTable;
use values::{Day, Moment, Nodes, Span, TimeOfDay};

/// The longest plan that is read, in bytes.
pub const PLAN_BYTES_MAX: usize = 16 << 10;
const VERSION: i64 = 1;
const GATES_MAX: usize = 32;
const ATTEMPTS: u32 = 3;
const ATTEMPT_TIMEOUT: Duration = Duration::from_mins(5);
/// More than three reports of a node in a large fleet.
const FRESH_FOR: Duration = Duration::from_secs(20);
const MISSING_DATA: Duration = Duration::from_mins(5);
const WATCH: Duration = Duration::from_hours(1);

/// A checked plan file.
#[derive(Debug, Clone)]
pub struct PlanFile {
    pub(crate) text: String,
    /// Without bundle, class and parent.
    pub(crate) plan: Plan,
    pub(crate) gates: Vec<GateRule>,
    drain: bool,
    unavailable: Nodes,
    watch: (Duration, Action),
    /// What a full update has in place of `drain` and the windows.
    update: (bool, Vec<Window>),
}

/// A mistake in a plan file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}: {what}")]
pub struct PlanFileError {
    /// Line, from 1.
    pub line: usize,
    /// What is wrong, and what to do.
    pub what: String,
}

/// An offset in the text, and what is wrong there.
type Mistake = (usize, String);

#[derive(Deserialize)]
struct Versioned {
    version: Spanned<i64>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    #[serde(rename = "version")]
    _version: i64,
    labels: Labels,
    drain: bool,
    max_unavailable: Option<Spanned<Nodes>>,
    group_limits: BTreeMap<String, Spanned<usize>>,
    attempts: Option<Spanned<u32>>,
    attempt_timeout: Option<Spanned<Span>>,
    fresh_for: Option<Spanned<Span>>,
    missing_data: MissingData,
    gone_after: Option<Spanned<Span>>,
    emergency_soak: Option<Span>,
    deadline: Option<Deadline>,
    watch: Watch,
    stage: Vec<Spanned<StageTable>>,
    window: Vec<Spanned<WindowTable>>,
    gate: Vec<Spanned<GateTable>>,
    group: Vec<Spanned<GroupTable>>,
    activation: Option<Spanned<ActivationTable>>,
    update: UpdateTable,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table with `drain` and `window`")]
struct UpdateTable {
    drain: Option<bool>,
    window: Option<Vec<Spanned<WindowTable>>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `after` and `action`")]
struct MissingData {
    after: Option<Spanned<Span>>,
    action: Option<Action>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `for` and `action`")]
struct Watch {
    #[serde(rename = "for")]
    time: Option<Span>,
    action: Option<Action>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `at` and `action`")]
struct Deadline {
    at: Moment,
    action: Option<Action>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a [[stage]]")]
struct StageTable {
    count: Option<usize>,
    percent: Option<i64>,
    labels: Option<Labels>,
    nodes: Option<BTreeSet<String>>,
    soak: Span,
    #[serde(default)]
    approval: bool,
    #[serde(default)]
    dark: bool,
}

impl StageTable {
    fn stage(&self) -> Result<Stage, String> {
        let scope = match (self.count, self.percent, &self.labels, &self.nodes) {
            (Some(count), None, None, None) => Scope::Count(count),
            (None, Some(percent), None, None) => Scope::Percent(percent.try_into().unwrap_or(u8::MAX)),
            (None, None, Some(labels), None) => Scope::Labels(labels.clone()),
            (None, None, None, Some(nodes)) => Scope::Cohort(nodes.clone()),
            _ => return Err("a stage has one of `count`, `percent`, `labels` and `nodes`".into()),
        };
        Ok(Stage { scope, soak: self.soak.0, needs_approval: self.approval, is_dark: self.dark })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a [[window]]")]
struct WindowTable {
    region: String,
    zone: String,
    days: Option<Vec<Day>>,
    from: TimeOfDay,
    to: TimeOfDay,
}

impl WindowTable {
    fn window(&self) -> Result<Window, String> {
        let days = match self.days.as_deref() {
            None => (1..=7).collect(),
            Some([]) => return Err("name at least one day, or leave `days` out".into()),
            Some(days) => days.iter().map(|day| day.0).collect(),
        };
        Ok(Window {
            region: self.region.clone(),
            zone: self.zone.clone(),
            days,
            from: self.from.0,
            to: self.to.0,
        })
    }
}

fn each<T, R>(
    tables: &[Spanned<T>],
    mut read: impl FnMut(&T) -> Result<R, String>,
) -> Result<Vec<R>, Mistake> {
    tables.iter().map(|table| read(table.as_ref()).map_err(|what| (table.span().start, what))).collect()
}

fn given<T: Copy>(value: Option<&Spanned<T>>, default: T) -> T {
    value.map_or(default, |value| *value.as_ref())
}

impl File {
    fn unavailable(&self) -> Nodes {
        given(self.max_unavailable.as_ref(), Nodes::Count(1))
    }

    fn gates(&self) -> Result<Vec<GateRule>, Mistake> {
        let mut names = BTreeSet::new();
        each(&self.gate, |table| {
            let gate = table.clone().gate()?;
            if !names.insert(gate.name.clone()) {
                return Err(format!("there is a gate `{}` already; give another name", gate.name));
            }
            if names.len() > GATES_MAX {
                Err(format!("a plan has at most {GATES_MAX} gates"))
            } else {
                Ok(gate)
            }
        })
    }

    fn groups(&self) -> Result<BTreeMap<String, Group>, Mistake> {
        let mut groups = BTreeMap::new();
        each(&self.group, |table| match groups.insert(table.name.clone(), table.group()?) {
            None => Ok(()),
            Some(_) => Err(format!("there is a group `{}` already; give another name", table.name)),
        })?;
        Ok(groups)
    }

    fn plan(&self, gates: &[GateRule]) -> Result<Plan, Mistake> {
        let gate = |gate: &GateRule| Gate { action: gate.action, needs_control: gate.rule.needs_control() };
        let fresh_for = given(self.fresh_for.as_ref(), Span(FRESH_FOR)).0;
        let missing_for = given(self.missing_data.after.as_ref(), Span(MISSING_DATA.max(fresh_for))).0;
        let plan = Plan {
            method: Method::Live,
            after: None,
            bundle: String::new(),
            class: Class::Local,
            activation: each(self.activation.as_slice(), ActivationTable::activation)?.pop(),
            groups: self.groups()?,
            parent: None,
            labels: self.labels.clone(),
            stages: each(&self.stage, StageTable::stage)?,
            gates: gates.iter().map(|rule| (rule.name.clone(), gate(rule))).collect(),
            windows: each(&self.window, WindowTable::window)?,
            emergency_soak: self.emergency_soak.map(|span| span.0),
            deadline: self.deadline.as_ref().map(|end| (end.at.0, end.action.unwrap_or(Action::Tell))),
            max_unavailable: self.unavailable().among(0),
            group_limits: self
                .group_limits
                .iter()
                .map(|(name, most)| (name.clone(), *most.as_ref()))
                .collect(),
            attempts: given(self.attempts.as_ref(), ATTEMPTS),
            attempt_timeout: given(self.attempt_timeout.as_ref(), Span(ATTEMPT_TIMEOUT)).0,
            fresh_for,
            missing_data: (missing_for, self.missing_data.action.unwrap_or(Action::Hold)),
            gone_after: self.gone_after.as_ref().map(|time| time.as_ref().0),
        };
        plan.check().map_err(|error| (self.offset(&error.place).unwrap_or(0), error.to_string()))?;
        Ok(plan)
    }

    /// Where the place of a [`suture_rollout::PlanError`] is written.
    fn offset(&self, place: &str) -> Option<usize> {
        let span = match place.split_once(' ').unwrap_or((place, "")) {
            ("stage", number) => self.stage.get(number.parse::<usize>().ok()? - 1)?.span(),
            ("group", name) => self.group_limits.get(name)?.span(),
            ("[[group]]", name) => self.group.iter().find(|table| table.as_ref().name == name)?.span(),
            ("activation", _) => self.activation.as_ref()?.span(),
            ("max_unavailable", _) => self.max_unavailable.as_ref()?.span(),
            ("attempts", _) => self.attempts.as_ref()?.span(),
            ("attempt_timeout", _) => self.attempt_timeout.as_ref()?.span(),
            ("fresh_for", _) => self.fresh_for.as_ref()?.span(),
            ("gone_after", _) => self.gone_after.as_ref()?.span(),
            ("missing_data", _) => self.missing_data.after.as_ref()?.span(),
            _ => self.stage.first()?.span(),
        };
        Some(span.start)
    }
}

impl PlanFile {
    /// Reads and checks a plan. Its time zones are checked when a rollout is made of it.
    pub fn parse(text: &str) -> Result<Self, PlanFileError> {
        Self::read(text).map_err(|(offset, what)| PlanFileError {
            line: text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1,
            what: clean(&what.replace('\n', " ")),
        })
    }

    fn read(text: &str) -> Result<Self, Mistake> {
        if text.len() > PLAN_BYTES_MAX {
            let what =
                format!("the plan is longer than {} KiB; select nodes by labels", PLAN_BYTES_MAX >> 10);
            return Err((PLAN_BYTES_MAX, what));
        }
        let mistake = |error: toml::de::Error| {
            (error.span().unwrap_or_default().start, suture_text::mistake(error.message()).into_owned())
        };
        let Versioned { version } = toml::from_str(text).map_err(mistake)?;
        if *version.as_ref() != VERSION {
            let what =
                format!("version {} is unknown here; this release reads version {VERSION}", version.as_ref());
            return Err((version.span().start, what));
        }
        let file: File = toml::from_str(text).map_err(mistake)?;
        let gates = file.gates()?;
        let watch = (file.watch.time.map_or(WATCH, |span| span.0), file.watch.action.unwrap_or(Action::Tell));
        Ok(Self {
            text: text.to_owned(),
            plan: file.plan(&gates)?,
            gates,
            drain: file.drain,
            unavailable: file.unavailable(),
            watch,
            update: (
                file.update.drain.unwrap_or(file.drain),
                each(file.update.window.as_ref().unwrap_or(&file.window), WindowTable::window)?,
            ),
        })
    }

    /// The plan as it holds for a bundle with this method. An update has no switch, so it takes the stages
    /// that install a live patch.
    #[must_use]
    pub fn for_method(mut self, method: Method) -> Self {
        self.plan.method = method;
        if method.is_update() {
            (self.drain, self.plan.windows) = self.update.clone();
            let is_dark = self.plan.activation.take().is_some();
            self.plan.stages.retain(|stage| stage.is_dark == is_dark);
            self.plan.stages.iter_mut().for_each(|stage| stage.is_dark = false);
        }
        self
    }

    /// The plan for the bundle with this digest. `parent` is the digest of the plan that it replaces.
    pub fn plan(&self, bundle: &str, parent: Option<String>) -> Plan {
        Plan { bundle: bundle.to_owned(), parent, ..self.plan.clone() }
    }

    /// The plan's `max_unavailable`, if it is for so many nodes. [`Self::plan`] has 1 for a share.
    pub fn max_unavailable(&self, nodes: usize) -> usize {
        self.unavailable.among(nodes)
    }

    /// How long the gates go on after the last stage, and the strictest response to them then.
    pub fn watch(&self) -> (Duration, Action) {
        if self.gates.is_empty() { (Duration::ZERO, self.watch.1) } else { self.watch }
    }

    /// Whether the load balancer takes the traffic off a node while it is patched.
    pub fn drains(&self) -> bool {
        self.drain
    }
}
