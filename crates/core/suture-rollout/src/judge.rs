//! Compares patched nodes (the canary) with unpatched ones (the control) over the same seconds.
//!
//! The judge counts bad requests: failed ones, or those slower than a histogram's bucket edge. It
//! may be asked after every sample. The `README.md` of this crate has the method and its figures.

mod evidence;
mod tally;
mod usual;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use evidence::Evidence;
use tally::Tally;
use usual::Usual;

/// A difference counts as real from this many standard errors on.
const SIGNIFICANT: f64 = 2.0;
/// After this many samples without a bad request, an old hint at harm no longer delays a pass.
const CLEAN_ENOUGH: u32 = 300;

/// What one side served in one interval.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// All requests.
    pub requests: u32,
    /// Those that failed or were slow.
    pub bad: u32,
}

/// What both sides served in the same interval, usually a second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sample {
    /// The nodes that get the patch.
    pub canary: Counts,
    /// The nodes that don't.
    pub control: Counts,
}

impl Sample {
    /// `None` if the sides can't be compared. `floor` is a rate that is added to the control's.
    fn split(self, floor: f64) -> Option<Split> {
        let (canary, control) = (f64::from(self.canary.requests), f64::from(self.control.requests));
        (canary > 0.0 && control > 0.0).then(|| Split {
            share: canary / (canary + control),
            canary: self.canary.bad.into(),
            control: f64::from(self.control.bad) + floor * control,
        })
    }
}

/// The bad requests of each side in one sample, and the canary's share of all requests.
#[derive(Clone, Copy)]
struct Split {
    share: f64,
    canary: f64,
    control: f64,
}

impl Split {
    /// With the share of the bad requests that the canary has if its rate is `ratio` times the control's.
    fn at_ratio(self, ratio: f64) -> Self {
        Self { share: self.share * ratio / (self.share * ratio + 1.0 - self.share), ..self }
    }
}

/// How strict the judge is.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Limits {
    /// How many times worse than before the canary may do, relative to the control.
    pub tolerated_ratio: f64,
    /// The accepted chance of failing a good patch, over the whole comparison.
    pub false_alarm: f64,
    /// Requests that each side must have served before the canary passes.
    pub least_requests: u64,
    /// Bad requests that the canary must have had before it fails.
    pub least_bad: u64,
    /// After this many samples in a row without traffic on a side, the canary no longer passes.
    pub longest_gap: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self { tolerated_ratio: 1.1, false_alarm: 0.01, least_requests: 1000, least_bad: 10, longest_gap: 30 }
    }
}

/// Limits with which nothing can be judged.
#[derive(Debug, Clone, Copy, PartialEq, Error)]
pub enum LimitsError {
    /// See [`Limits::tolerated_ratio`].
    #[error("the tolerated ratio is {0}; give a number from 1 to 100")]
    Ratio(f64),
    /// See [`Limits::false_alarm`].
    #[error("the chance of a false alarm is {0}; give a number from 0.000000001 to 0.5")]
    FalseAlarm(f64),
}

/// The answer of a gate, with one sentence that explains it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// There is enough data, and it shows no harm.
    Pass(String),
    /// There is too little data.
    Wait(String),
    /// No control is left, and there is too little data to do without. The rollout waits all the same.
    Lacking(String),
    /// The data hints at harm, and more of it must decide.
    Unsure(String),
    /// There is harm, and nothing shows whether the patch is its cause. An operator must decide.
    Suspect(String),
    /// The patch does harm.
    Fail(String),
}

impl Verdict {
    /// Its sentence.
    pub fn text(&self) -> &str {
        let (Self::Pass(text)
        | Self::Wait(text)
        | Self::Lacking(text)
        | Self::Unsure(text)
        | Self::Suspect(text)
        | Self::Fail(text)) = self;
        text
    }

    /// The same verdict with another sentence.
    #[must_use]
    pub fn worded(&self, text: String) -> Self {
        match self {
            Self::Pass(_) => Self::Pass(text),
            Self::Wait(_) => Self::Wait(text),
            Self::Lacking(_) => Self::Lacking(text),
            Self::Unsure(_) => Self::Unsure(text),
            Self::Suspect(_) => Self::Suspect(text),
            Self::Fail(_) => Self::Fail(text),
        }
    }
}

/// One comparison of one signal, over all stages of a rollout.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Judge {
    limits: Limits,
    usual: Usual,
    after: Tally,
    evidence: Evidence,
    gap: u32,
    /// Samples since the canary's last bad request.
    clean: u32,
}

impl Judge {
    /// Starts a comparison. `before` has the same nodes in the minutes before the patch.
    pub fn new(limits: Limits, before: &[Sample]) -> Result<Self, LimitsError> {
        if !(1.0..=100.0).contains(&limits.tolerated_ratio) {
            return Err(LimitsError::Ratio(limits.tolerated_ratio));
        }
        if !(1e-9..=0.5).contains(&limits.false_alarm) {
            return Err(LimitsError::FalseAlarm(limits.false_alarm));
        }
        Ok(Self {
            limits,
            usual: Usual::of(before, limits.tolerated_ratio),
            after: Tally::default(),
            evidence: Evidence::new(),
            gap: 0,
            clean: 0,
        })
    }

    /// Goes on with other nodes, and keeps the evidence. `before` has the new sides before the patch.
    pub fn regroup(&mut self, before: &[Sample]) {
        if !self.has_failed() {
            self.usual = Usual::of(before, self.limits.tolerated_ratio);
        }
    }

    /// Expects new harm from now on. `stages_left` counts the stage that begins too.
    pub fn begin_stage(&mut self, stages_left: u32) {
        self.evidence.begin_stage(stages_left);
    }

    fn bound(&self) -> f64 {
        self.usual.bound(self.evidence.samples)
    }

    /// The highest share of bad requests that is tolerated while the control has this one.
    pub fn tolerated(&self, control: f64) -> f64 {
        self.bound() * (control + self.usual.floor)
    }

    /// Takes the next interval. Give an empty sample for one without data. A failure is final.
    pub fn add(&mut self, sample: Sample) {
        if self.has_failed() {
            return;
        }
        let Some(split) = sample.split(self.usual.floor) else {
            self.gap = self.gap.saturating_add(1);
            return;
        };
        self.gap = 0;
        self.clean = if sample.canary.bad == 0 { self.clean.saturating_add(1) } else { 0 };
        let split = split.at_ratio(self.bound());
        self.after.add(sample, split);
        self.evidence.add(split, self.usual.dispersion.max(self.after.dispersion()));
    }

    /// Whether the canary has been found worse.
    pub fn has_failed(&self) -> bool {
        self.evidence.value() * self.limits.false_alarm >= 1.0
            && self.after.canary.bad >= self.limits.least_bad
    }

    /// Evidence grows only so fast, so an outage shows in the estimate first.
    fn hints_at_harm(&self) -> bool {
        // A few requests are not significant beside an old difference, even if they all fail.
        let mostly_fails = self.after.canary.rate() > self.tolerated(self.after.control.rate()).max(0.5);
        self.clean < CLEAN_ENOUGH
            && (mostly_fails || self.evidence.is_suspicious() || self.after.score() > SIGNIFICANT)
    }

    /// The verdict so far. `bad` names what is counted, such as "errors".
    pub fn verdict(&self, bad: &str) -> Verdict {
        let Tally { canary, control, .. } = self.after;
        let least = self.limits.least_requests.max(1);
        let added = 100.0 * self.bound() * self.usual.floor;
        let added = if added > 0.0 { format!(" plus {added:.3} percentage points") } else { String::new() };
        let bound = format!("the tolerated {:.2} times the control's{added}", self.bound());
        let counts = format!(
            "the canary had {} {bad} in {} requests and the control {} in {}",
            canary.bad, canary.requests, control.bad, control.requests
        );
        if self.has_failed() {
            let odds = self.limits.false_alarm.recip();
            Verdict::Fail(format!(
                "{counts}: its rate is above {bound}, which chance shows in 1 of {odds:.0} comparisons"
            ))
        } else if self.gap > self.limits.longest_gap {
            Verdict::Wait(format!("{counts}: one side has had no requests for {} samples", self.gap))
        } else if canary.requests.min(control.requests) < least {
            Verdict::Wait(format!("{counts}: each side needs {least} requests"))
        } else if self.hints_at_harm() {
            Verdict::Unsure(format!("{counts}: its rate may be above {bound}"))
        } else {
            Verdict::Pass(format!("{counts}: nothing shows a rate above {bound}"))
        }
    }
}
