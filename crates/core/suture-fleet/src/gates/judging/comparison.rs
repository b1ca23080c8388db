//! The gate `compare`: feeds the judge with the patched and the unpatched nodes.

use serde::{Deserialize, Serialize};
use suture_rollout::judge::{Judge, Limits, Sample, Verdict};

use super::baseline::Baseline;
use super::jump::Jump;
use super::moment::{Moment, NO_CANARY, NO_CONTROL};
use crate::gates::chart::Chart;
use crate::gates::history::{Bad, Series, Sum};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Comparison {
    judge: Option<Judge>,
    /// The highest stage so far.
    stage: usize,
    /// Whether that stage has yet to patch a node.
    is_stage_new: bool,
    patched: usize,
    #[serde(default)]
    pub(super) jump: Jump,
    /// The last second, if a side had no requests in it.
    #[serde(skip)]
    unpaired: [Sum; 2],
}

impl Comparison {
    pub(super) fn tick(
        &mut self,
        signal: &str,
        limits: Limits,
        baseline: &Baseline,
        moment: &Moment<'_>,
        chart: &mut Chart,
    ) -> Verdict {
        let Some(bad) = baseline.bad else { return Verdict::Wait(why_unknown(signal, moment)) };
        let words = bad.words(signal);
        chart.unit = format!("% {words}");
        self.follow_arms(limits, baseline, moment);
        self.jump.follow_arms(baseline, moment);
        let (has_control, last_patch) = (!moment.control.is_empty(), moment.last_patch());
        for (second, sums) in moment.sums(signal, bad) {
            let [canary, control] = self.pair(sums);
            let delay = last_patch.map(|patched| second.saturating_sub(patched));
            self.jump.add([sums, [canary, control]], delay, has_control, limits);
            let bound = self.judge.as_mut().and_then(|judge| {
                judge.add(Sample { canary: canary.counts(), control: control.counts() });
                Some(judge.tolerated(control.share()?).min(1.0))
            });
            let shares =
                [canary.share(), control.share(), if has_control { bound } else { self.jump.bound(limits) }];
            chart.add(moment.time_of(second), shares.map(|share| Some(100.0 * share?)));
        }
        let Some(judge) = &self.judge else { return Verdict::Wait(NO_CANARY.into()) };
        if let Some(failure) =
            judge.has_failed().then(|| judge.verdict(&words)).or_else(|| self.jump.failure())
        {
            return failure;
        }
        match (self.jump.verdict(&words, has_control, limits), lack(signal, bad, moment)) {
            (Some(jump @ (Verdict::Fail(_) | Verdict::Suspect(_) | Verdict::Unsure(_))), _) => jump,
            (_, Some(why)) => Verdict::Wait(why),
            (Some(jump), None) if !has_control => jump,
            _ => judge.verdict(&words),
        }
    }

    /// A slow source delivers every other second, and the sides may take turns.
    fn pair(&mut self, sums: [Sum; 2]) -> [Sum; 2] {
        let earlier = std::mem::take(&mut self.unpaired);
        let filled = [0, 1].map(|arm| if sums[arm].0 > 0 { sums[arm] } else { earlier[arm] });
        if filled.iter().all(|sum| sum.0 > 0) {
            return filled;
        }
        self.unpaired = sums;
        sums
    }

    fn follow_arms(&mut self, limits: Limits, baseline: &Baseline, moment: &Moment<'_>) {
        self.is_stage_new |= moment.stage > self.stage;
        self.stage = self.stage.max(moment.stage);
        let has_grown = moment.canary.len() > std::mem::replace(&mut self.patched, moment.canary.len());
        match &mut self.judge {
            _ if moment.canary.is_empty() => {}
            None => self.judge = Judge::new(limits, &baseline.samples(moment)).ok(),
            Some(judge) if moment.changed == moment.clock => {
                judge.regroup(&baseline.samples(moment));
                if has_grown && std::mem::take(&mut self.is_stage_new) {
                    judge.begin_stage(moment.plan.stages.len().saturating_sub(self.stage) as u32);
                }
            }
            Some(_) => {}
        }
    }
}

fn lack(signal: &str, bad: Bad, moment: &Moment<'_>) -> Option<String> {
    let delivers =
        moment.control.is_empty() || moment.control.iter().any(|node| moment.delivers(node, signal, bad));
    moment.lack_of_counts(signal, bad).or_else(|| (!delivers).then(|| unreported(signal)))
}

fn unreported(signal: &str) -> String {
    format!("no unpatched node reports `{signal}`; check [[signal]] in agent.toml")
}

/// Why it isn't known which requests are bad.
fn why_unknown(signal: &str, moment: &Moment<'_>) -> String {
    match moment.control.iter().find_map(|node| node.series(signal)) {
        None if moment.control.is_empty() => {
            format!("{NO_CONTROL}, and too little of `{signal}` is known from before the patch")
        }
        None => unreported(signal),
        Some(Series::Gauge(_)) => {
            format!("`{signal}` counts no requests; use `threshold` instead of `compare`")
        }
        Some(Series::Requests(_)) => {
            format!("too few requests are within the buckets of `{signal}` to find a percentile")
        }
    }
}
