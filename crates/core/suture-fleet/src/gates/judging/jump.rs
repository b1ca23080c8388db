//! Compares the patched nodes with the time before the patch, for the harm that no control can show.
//!
//! Either no control is left, or the patch has spoilt something that both sides share. Rates also change
//! by themselves over time, so only a large and lasting jump counts.

#![expect(clippy::cast_precision_loss, reason = "a share needs no 53 bits")]

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use suture_rollout::judge::{Limits, Verdict};

use super::baseline::Baseline;
use super::moment::Moment;
use super::rounded;
use crate::gates::history::Sum;

/// The time before the patch is cut into so many stretches, and the worst one is the usual level.
const STRETCHES: usize = 20;
const STRETCH_SECONDS: u64 = 30;
const STRETCH_REQUESTS: u64 = 200;
/// With fewer requests before the patch, `GUESS` stands for the usual level.
const KNOWN_REQUESTS: u64 = 20;
const GUESS: f64 = 0.01;
/// A patch runs for some seconds before its node has confirmed it. The control's last ones don't count.
const UNCONFIRMED: usize = 5;
/// What multiplies the odds of the usual level, and the share that is then added: for a jump, and a failure.
const JUMP: (f64, f64) = (2.0, 0.01);
const FAILURE: (f64, f64) = (10.0, 0.1);
/// A jump of both sides is suspect if it begins at most so many seconds after a patch.
const SUSPECT_WITHIN: u64 = 60;
/// Without a control, only this nearness ties a jump to the patch. Each second more takes good patches back
/// for outages that begin by chance.
const FAILS_WITHIN: u64 = 5;
/// One second changes the logarithm of the evidence by at most this, so a jump must last ten seconds.
const STEP_MAX: f64 = 1.1;
const HINT: f64 = 2.0;
const PROOF: f64 = 10.5;
/// What a second without requests takes from it.
const FADE: f64 = 0.02;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Jump {
    /// The control's last stretches with their seconds, the newest first.
    stretches: VecDeque<(Sum, u64)>,
    /// Its last seconds, which are in no stretch yet.
    unconfirmed: VecDeque<Sum>,
    usual: Option<Usual>,
    /// All that the patched nodes have served.
    served: Sum,
    run: Option<Run>,
    failure: Option<String>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Usual {
    before: Sum,
    level: f64,
}

/// Seconds that speak for a jump.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Run {
    /// Page's cumulative sum of the logarithms of likelihood ratios.
    evidence: f64,
    sums: [Sum; 2],
    /// The seconds from the last patch to its beginning.
    delay: Option<u64>,
    is_acknowledged: bool,
}

fn times_odds(share: f64, times: f64) -> f64 {
    share * times / (share * times + 1.0 - share)
}

impl Usual {
    fn bound(self, (times, added): (f64, f64), limits: Limits) -> f64 {
        (times_odds(self.level, times * limits.tolerated_ratio) + added).min(0.99)
    }
}

/// How much better twice the odds of the `bound` explain a second than the bound does.
fn step(sum: Sum, bound: f64) -> f64 {
    let log = sum.1 as f64 * 2f64.ln() - sum.0 as f64 * bound.ln_1p();
    log.clamp(-STEP_MAX, STEP_MAX)
}

impl Jump {
    /// Finds the usual level anew when nodes have changed sides.
    pub(super) fn follow_arms(&mut self, baseline: &Baseline, moment: &Moment<'_>) {
        if moment.canary.is_empty() {
            (self.usual, self.run, self.served) = (None, None, Sum::default());
        } else if self.usual.is_none() || moment.changed == moment.clock {
            self.usual = self.find_usual(&baseline.of_canary(moment), moment.control.is_empty());
        }
    }

    fn find_usual(&self, intervals: &[Sum], is_needed: bool) -> Option<Usual> {
        let mut stretches: Vec<Sum> = Vec::new();
        for part in intervals.rchunks(intervals.len().div_ceil(STRETCHES).max(1)) {
            let sum = part.iter().copied().sum();
            match stretches.last_mut() {
                Some(last) if last.0 < STRETCH_REQUESTS => *last = last.plus(sum),
                _ => stretches.push(sum),
            }
        }
        stretches.extend(self.stretches.iter().map(|(sum, _)| *sum));
        let mut before: Sum = stretches.iter().copied().sum();
        if before.0 < KNOWN_REQUESTS && is_needed {
            before = before.plus(self.unconfirmed.iter().copied().sum());
        }
        if before.0 < KNOWN_REQUESTS {
            return is_needed.then_some(Usual { before, level: GUESS });
        }
        // About the upper end of the mean's 95 % interval, also without any bad request.
        let mean = (before.1 as f64 + 2.0 * (before.1 as f64).sqrt() + 3.0) / before.0 as f64;
        let shares = stretches.iter().filter(|sum| sum.0 >= STRETCH_REQUESTS).filter_map(|sum| sum.share());
        Some(Usual { before, level: shares.fold(mean, f64::max).min(1.0) })
    }

    /// The share of bad requests above which a jump begins.
    pub(super) fn bound(&self, limits: Limits) -> Option<f64> {
        Some(self.usual?.bound(JUMP, limits))
    }

    /// Takes one second of both sides. In `paired`, a side without requests has those of the second before.
    pub(super) fn add(
        &mut self,
        [own, paired]: [[Sum; 2]; 2],
        delay: Option<u64>,
        has_control: bool,
        limits: Limits,
    ) {
        self.served = self.served.plus(own[0]);
        if let Some(bound) = self.bound(limits) {
            let sides = &paired[..=usize::from(has_control)];
            let steps = sides.iter().map(|sum| if sum.0 > 0 { step(*sum, bound) } else { -FADE });
            let may_begin = !has_control || delay.is_some_and(|delay| delay <= SUSPECT_WITHIN);
            let new = Run { evidence: 0.0, sums: Default::default(), delay, is_acknowledged: false };
            let run = self.run.or(may_begin.then_some(new)).map(|run| Run {
                evidence: (run.evidence + steps.fold(STEP_MAX, f64::min)).min(2.0 * PROOF),
                sums: [0, 1].map(|side| run.sums[side].plus(own[side])),
                ..run
            });
            self.run = run.filter(|run| run.evidence > 0.0);
        }
        if has_control && self.run.is_none_or(|run| run.is_acknowledged) {
            self.remember(own[1]);
        }
    }

    fn remember(&mut self, control: Sum) {
        self.unconfirmed.push_front(control);
        if self.unconfirmed.len() > UNCONFIRMED
            && let Some(old) = self.unconfirmed.pop_back()
        {
            match self.stretches.front_mut() {
                Some((sum, seconds)) if *seconds < STRETCH_SECONDS || sum.0 < STRETCH_REQUESTS => {
                    (*sum, *seconds) = (sum.plus(old), seconds.saturating_add(1));
                }
                _ => self.stretches.push_front((old, 1)),
            }
            self.stretches.truncate(STRETCHES);
        }
    }

    /// An operator has seen the jump that is suspect. It counts no more, however long it lasts.
    pub(super) fn acknowledge(&mut self) {
        if let Some(run) = &mut self.run {
            run.is_acknowledged |= run.evidence >= PROOF;
        }
    }

    /// A failure is final, as the judge's is.
    pub(super) fn failure(&self) -> Option<Verdict> {
        self.failure.clone().map(Verdict::Fail)
    }

    /// The verdict of this comparison alone. `bad` names what is counted.
    pub(super) fn verdict(&mut self, bad: &str, has_control: bool, limits: Limits) -> Option<Verdict> {
        let usual = self.usual?;
        let run = self.run.filter(|run| run.evidence >= HINT);
        let [canary, control] = run.map_or([self.served; 2], |run| run.sums);
        let lately = if run.is_some() { " lately" } else { "" };
        let (opening, others) = if has_control {
            (
                "both sides got worse at the moment of the patch",
                format!(", the others {} in {}", control.1, control.0),
            )
        } else {
            ("no unpatched node is left, so the gate compares with the time before the patch", String::new())
        };
        let counts = format!(
            "{opening}: the patched nodes had {} {bad} in {} requests{lately}{others}, and before there were {} in {}",
            canary.1, canary.0, usual.before.1, usual.before.0
        );
        let bound = format!("{} %", rounded(100.0 * usual.bound(JUMP, limits)));
        Some(match run {
            Some(run) if run.is_acknowledged => {
                Verdict::Pass(format!("{counts}: an operator has accepted that"))
            }
            Some(run) if run.evidence < PROOF => {
                Verdict::Unsure(format!("{counts}: the share may be above {bound}"))
            }
            Some(run) => {
                let text = format!("{counts}: the share is above {bound}");
                let is_plain = usual.before.0 >= KNOWN_REQUESTS
                    && run.delay.is_some_and(|delay| delay <= FAILS_WITHIN)
                    && canary.share() > Some(usual.bound(FAILURE, limits));
                if is_plain && !has_control {
                    Verdict::Fail(self.failure.insert(text).clone())
                } else {
                    Verdict::Suspect(text)
                }
            }
            None if canary.0 < limits.least_requests => {
                Verdict::Wait(format!("{counts}: it needs {} requests", limits.least_requests))
            }
            None => Verdict::Pass(format!("{counts}: nothing shows a jump above {bound}")),
        })
    }
}
