//! The gate `slo`: how fast the patched nodes use up an error budget, in a long and a short window.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use suture_rollout::judge::{Limits, Verdict};

use super::moment::Moment;
use super::rounded;
use crate::gates::chart::Chart;
use crate::gates::history::{Bad, Sum};
use crate::gates::rule::{Counted, Slo};

/// The long window is this many times the short one, which shows that the harm goes on.
const WINDOWS: usize = 12;

/// The requests of the canary and the control in each second of the window, the newest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Burn(VecDeque<[Sum; 2]>);

impl Burn {
    fn sum(&self, arm: usize, seconds: usize) -> Sum {
        self.0.iter().take(seconds).map(|sums| sums[arm]).sum()
    }

    pub(super) fn tick(&mut self, rule: &Slo, moment: &Moment<'_>, chart: &mut Chart) -> Verdict {
        let Counted { signal, slower_than, min_requests } = &rule.counted;
        let bad = slower_than.map_or(Bad::Failed, Bad::SlowerThan);
        let long = rule.window.as_secs() as usize;
        let short = long / WINDOWS;
        let rate = |sum: Sum| Some(100.0 * sum.share()? / (100.0 - rule.objective));
        chart.unit = "burn rate".into();
        if moment.canary.is_empty() {
            self.0.clear();
        }
        for (second, sums) in moment.sums(signal, bad).filter(|_| !moment.canary.is_empty()) {
            self.0.push_front(sums);
            self.0.truncate(long);
            chart.add(
                moment.time_of(second),
                [rate(self.sum(0, short)), rate(self.sum(1, short)), Some(rule.burn_rate)],
            );
        }
        let (all, lack) = (self.sum(0, long), moment.lack_of_counts(signal, bad));
        let counts = format!("the canary had {} {} in {} requests", all.1, bad.words(signal), all.0);
        let is_fresh = moment.canary.iter().any(|node| moment.delivers(node, signal, bad));
        let is_enough = is_fresh && all.0 >= *min_requests && self.0.len() >= short;
        let Some((overall, lately)) = rate(all).zip(rate(self.sum(0, short))).filter(|_| is_enough) else {
            return Verdict::Wait(lack.unwrap_or(format!(
                "{counts}: it needs {min_requests} requests and {short} s of recent traffic"
            )));
        };
        let text = format!(
            "{counts}: the budget of {} % burns at rate {}, lately {}, and {} is allowed",
            rule.objective,
            rounded(overall),
            rounded(lately),
            rule.burn_rate
        );
        if overall.min(lately) > rule.burn_rate && all.1 >= Limits::default().least_bad {
            Verdict::Fail(text)
        } else if let Some(why) = lack {
            Verdict::Wait(why)
        } else if overall.max(lately) > rule.burn_rate {
            Verdict::Unsure(text)
        } else {
            Verdict::Pass(text)
        }
    }
}
