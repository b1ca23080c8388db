//! The gates of one rollout.

mod baseline;
mod comparison;
mod coverage;
mod jump;
mod moment;
mod query;
mod slo;
mod stalls;
mod stored;
mod threshold;

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use suture_fleet_api::signal::{Answer, Query};
use suture_fleet_api::view::{GateVerdict, GateView, SignalKind};
use suture_rollout::Scope;
use suture_rollout::judge::{Limits, Verdict};

use crate::gates::chart::Chart;
use crate::gates::history::{Bad, History};
use crate::gates::plan_file::PlanFile;
use crate::gates::rule::{GateRule, Rule};
use baseline::Baseline;
use moment::{Moment, Timeline};

/// A tenth of all requests are slow, and far fewer fail. So a comparison of errors gathers evidence
/// slowly, and gets this many times the share of the plan's false alarms.
const ERRORS_WEIGHT: f64 = 4.0;
const SMOOTHING: SignedDuration = SignedDuration::from_secs(10);

/// The nodes that are compared, each side sorted. Nodes that are being worked on are in neither.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Arms<'a> {
    /// The current stage, from 0.
    pub stage: usize,
    /// The nodes that have confirmed the patch and get traffic.
    pub canary: Vec<&'a str>,
    /// The untouched nodes.
    pub control: Vec<&'a str>,
    /// Whether nodes may hand their work over to other members of a consensus group before their patch.
    pub hands_over: bool,
    /// A rollout that has changed some of the nodes since this one did. Those are in neither arm.
    pub overtaken_by: Option<&'a str>,
}

/// Judges one rollout under one plan.
#[derive(Debug)]
pub struct Gates {
    file: PlanFile,
    /// In the order of the file.
    states: Vec<Gate>,
    timeline: Timeline,
}

/// What a gate has seen. Each kind uses its own part.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Gate {
    name: String,
    subject: String,
    chart: Chart,
    shown: Option<Verdict>,
    baseline: Baseline,
    comparison: comparison::Comparison,
    breaches: threshold::Breaches,
    burn: slo::Burn,
    answers: query::Answers,
    stalls: stalls::Stalls,
    /// The gravest verdict that [`Gates::is_news`] has seen since the last pass.
    told: Option<Verdict>,
    /// For so many seconds after its patch, a node may be slow.
    warm_up: u64,
}

fn gravity(verdict: &Verdict) -> u8 {
    match verdict {
        Verdict::Pass(_) => 0,
        Verdict::Wait(_) | Verdict::Lacking(_) => 1,
        Verdict::Unsure(_) => 2,
        Verdict::Suspect(_) => 3,
        Verdict::Fail(_) => 4,
    }
}

/// Of two that are equally grave, the first.
fn graver(first: Verdict, second: Verdict) -> Verdict {
    if gravity(&second) > gravity(&first) { second } else { first }
}

/// What is the same for all gates in one tick.
struct Setting<'a> {
    /// The sum of the weights of all comparisons.
    weights: f64,
    /// Whether the rollout itself takes traffic off its nodes.
    is_steered: bool,
    /// Whether no control is left in a stage that was meant to have one.
    must_do_without_control: bool,
    overtaken_by: Option<&'a str>,
}

impl Gate {
    fn new(rule: &GateRule) -> Self {
        Self { name: rule.name.clone(), subject: rule.rule.subject(), ..Self::default() }
    }

    /// It only falls, once the signal is known. So the shares never add up to more than the whole.
    fn weight(&self) -> f64 {
        if matches!(self.baseline.bad, Some(Bad::SlowerThan(_))) { 1.0 } else { ERRORS_WEIGHT }
    }

    fn is_about_speed(&self, rule: &Rule, moment: &Moment<'_>) -> bool {
        let is_time = |signal| {
            moment
                .canary
                .iter()
                .filter_map(|node| node.series(signal))
                .any(|own| matches!(own.kind(), SignalKind::Histogram(_)))
        };
        matches!(self.baseline.bad, Some(Bad::SlowerThan(_)))
            || rule.signal().is_some_and(|signal| ["cpu", "throughput"].contains(&signal) || is_time(signal))
    }

    /// What the gate's own kind of rule says.
    fn measure(&mut self, rule: &Rule, moment: &Moment<'_>, weights: f64) -> Verdict {
        match rule {
            Rule::Compare(counted, ratio) => {
                let limits = Limits {
                    tolerated_ratio: *ratio,
                    false_alarm: Limits::default().false_alarm * self.weight() / weights,
                    least_requests: counted.min_requests,
                    ..Limits::default()
                };
                self.comparison.tick(&counted.signal, limits, &self.baseline, moment, &mut self.chart)
            }
            Rule::Threshold(rule) => self.breaches.tick(rule, moment, &mut self.chart),
            Rule::Slo(rule) => self.burn.tick(rule, moment, &mut self.chart),
            Rule::PromQl(_, range) | Rule::Alerts(_, range) => {
                self.answers.tick(rule, range, moment, &mut self.chart)
            }
        }
    }

    fn tick(&mut self, rule: &Rule, moment: &Moment<'_>, setting: &Setting<'_>) -> Verdict {
        let warm =
            (self.warm_up > 0 && self.is_about_speed(rule, moment)).then(|| moment.after(self.warm_up));
        let own = match (
            self.measure(rule, warm.as_ref().unwrap_or(moment), setting.weights),
            warm.and_then(|own| own.early()),
        ) {
            (Verdict::Pass(_) | Verdict::Wait(_), Some(node)) => {
                Verdict::Unsure(format!("{node} is warming up after its patch"))
            }
            (own, _) => own,
        };
        let stall = rule.signal().and_then(|signal| self.stalls.tick(signal, moment, setting.is_steered));
        let verdict = match (stall.into_iter().fold(own, graver), setting.overtaken_by) {
            // This is no missing data, so the plan's response to that doesn't apply.
            (verdict, Some(other)) if !rule.is_about_canary() || matches!(verdict, Verdict::Wait(_)) => {
                self.answers = query::Answers::default();
                Verdict::Unsure(format!(
                    "rollout {other} has changed nodes since, so their harm counts against that one"
                ))
            }
            (Verdict::Wait(why), _)
                if matches!(rule, Rule::Compare(..)) && setting.must_do_without_control =>
            {
                Verdict::Lacking(why)
            }
            (verdict, _) => verdict,
        };
        // As in the rollout, a failure stands until a pass. So it still explains a finished rollback.
        if !matches!(self.shown, Some(Verdict::Fail(_)))
            || matches!(verdict, Verdict::Pass(_) | Verdict::Fail(_))
        {
            self.shown = Some(verdict.clone());
        }
        verdict
    }

    fn view(&self, rule: &GateRule) -> GateView {
        let (verdict, text) = match self.shown.clone() {
            Some(Verdict::Pass(text)) => (GateVerdict::Pass, text),
            Some(Verdict::Wait(text) | Verdict::Lacking(text)) => (GateVerdict::Wait, text),
            Some(Verdict::Unsure(text) | Verdict::Suspect(text)) => (GateVerdict::Unsure, text),
            Some(Verdict::Fail(text)) => (GateVerdict::Fail, text),
            None => (GateVerdict::Wait, "nothing has been measured yet".into()),
        };
        // The other kinds draw the very values that they hold against a limit.
        let smoothing = if matches!(rule.rule, Rule::Compare(..)) { SMOOTHING } else { SignedDuration::ZERO };
        let (unit, points) = (self.chart.unit.clone(), self.chart.points(smoothing));
        GateView { name: self.name.clone(), action: rule.action, verdict, text, unit, points }
    }
}

impl Gates {
    /// The gates of a plan, before any data.
    pub fn new(file: &PlanFile) -> Self {
        Self {
            file: file.clone(),
            states: file.gates.iter().map(Gate::new).collect(),
            timeline: Timeline::default(),
        }
    }

    /// Takes what is new in `history`, and gives the verdict of each gate.
    ///
    /// Call it each second, and for the first time before any node has the patch: that call takes the
    /// baselines. `clock` is the monotonic clock of `history`.
    pub fn tick(
        &mut self,
        clock: Duration,
        now: Timestamp,
        history: &History,
        arms: &Arms<'_>,
    ) -> Vec<(String, Verdict)> {
        let moment = self.timeline.advance(&self.file.plan, clock, now, history, arms);
        let mut weights = 0.0;
        for (gate, rule) in self.states.iter_mut().zip(&self.file.gates) {
            if let Rule::Compare(counted, _) = &rule.rule {
                gate.baseline.update(counted, &moment, history);
                weights += gate.weight();
            }
        }
        let is_early =
            self.file.plan.stages.get(arms.stage).is_some_and(|stage| stage.scope != Scope::Percent(100));
        let setting = Setting {
            weights,
            is_steered: self.file.drains() || arms.hands_over,
            must_do_without_control: is_early && arms.control.is_empty() && !arms.canary.is_empty(),
            overtaken_by: arms.overtaken_by,
        };
        let gates = self.states.iter_mut().zip(&self.file.gates);
        gates.map(|(gate, rule)| (rule.name.clone(), gate.tick(&rule.rule, &moment, &setting))).collect()
    }

    /// Has the gates on speed leave out this time after each node's patch.
    pub fn allow_warm_up(&mut self, time: Duration) {
        self.states.iter_mut().for_each(|gate| gate.warm_up = time.as_secs());
    }

    /// An operator has acknowledged the alarms. What is suspect now counts no more.
    pub fn acknowledge(&mut self) {
        for gate in &mut self.states {
            gate.comparison.jump.acknowledge();
            gate.stalls.acknowledge();
        }
    }

    /// Whether a verdict shows harm that the gate hasn't shown to this method since its last pass.
    pub fn is_news(&mut self, gate: &str, verdict: &Verdict) -> bool {
        let Some(gate) = self.states.iter_mut().find(|known| known.name == gate) else { return false };
        let is_news = matches!(verdict, Verdict::Suspect(_) | Verdict::Fail(_))
            && gate.told.as_ref().is_none_or(|told| gravity(verdict) > gravity(told));
        if is_news || matches!(verdict, Verdict::Pass(_)) {
            gate.told = is_news.then(|| verdict.clone());
        }
        is_news
    }

    /// What to ask the monitoring system every few seconds. Each query has a name that begins with its gate's.
    pub fn queries(&self, arms: &Arms<'_>) -> Vec<(String, Query)> {
        self.file.gates.iter().flat_map(|gate| query::questions(gate, arms)).collect()
    }

    /// Takes the answer to the query with this name.
    pub fn answer(&mut self, clock: Duration, query: &str, answer: Answer) {
        let census = query.strip_suffix(query::CENSUS);
        if let Some(gate) = self.states.iter_mut().find(|known| known.name == census.unwrap_or(query)) {
            let place = if census.is_some() { &mut gate.answers.census } else { &mut gate.answers.unread };
            *place = Some((clock, answer));
        }
    }

    /// The last verdicts, and the charts.
    pub fn views(&self) -> Vec<GateView> {
        self.states.iter().zip(&self.file.gates).map(|(gate, rule)| gate.view(rule)).collect()
    }

    /// Baselines, evidence and charts, for [`Self::restore`].
    pub fn save(&self) -> Vec<u8> {
        serde_json::to_vec(&self.states).unwrap_or_default()
    }

    /// Goes on from a state that was saved under the same plan. One that can't be read is ignored.
    pub fn restore(&mut self, saved: &[u8]) {
        for old in serde_json::from_slice::<Vec<Gate>>(saved).unwrap_or_default() {
            if let Some(gate) = self.successor(&old) {
                *gate = old;
            }
        }
    }

    /// Goes on under a child plan. Gates keep their baselines, charts and stalled nodes, and judge anew.
    pub fn replace(&mut self, file: &PlanFile) {
        for old in std::mem::replace(self, Self::new(file)).states {
            self.allow_warm_up(Duration::from_secs(old.warm_up));
            if let Some(gate) = self.successor(&old) {
                (gate.baseline, gate.chart, gate.stalls) =
                    (old.baseline, old.chart, old.stalls.without_failures());
            }
        }
    }

    fn successor(&mut self, old: &Gate) -> Option<&mut Gate> {
        self.states.iter_mut().find(|gate| gate.name == old.name && gate.subject == old.subject)
    }
}

/// With four significant digits, or as a whole number.
fn rounded(value: f64) -> f64 {
    if value.abs() >= 1000.0 { value.round() } else { format!("{value:.3e}").parse().unwrap_or(value) }
}
