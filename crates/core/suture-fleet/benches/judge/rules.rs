//! The rules that the judge is compared with. Each returns the second in which it rolls back.
//!
//! They follow the descriptions of other tools, and are not those tools. All see the same counts.

#![expect(clippy::cast_precision_loss, reason = "there are at most 60 intervals")]

use suture_rollout::judge::{Counts, Sample};

use crate::traces::{SECONDS, Trace};

/// Seconds between two checks.
const INTERVAL: usize = 10;

/// The scenario's own signal before the patch, and in the first stage.
fn sides(trace: &Trace) -> [Vec<Sample>; 2] {
    let sample = |&[canary, b, c]: &[Counts; 3]| Sample {
        canary,
        control: Counts { requests: b.requests + c.requests, bad: b.bad + c.bad },
    };
    [0, SECONDS].map(|first| trace.own[first..first + SECONDS].iter().map(sample).collect())
}

fn rate(samples: &[Sample], side: fn(&Sample) -> Counts) -> f64 {
    let sum = |part: fn(Counts) -> u32| f64::from(samples.iter().map(side).map(part).sum::<u32>());
    sum(|counts| counts.bad) / sum(|counts| counts.requests).max(1.0)
}

/// As Flagger and Argo Rollouts: five checks above a fixed limit, here 1.5 times the usual rate.
pub(crate) fn threshold(trace: &Trace) -> Option<usize> {
    let [before, after] = sides(trace);
    let limit = 1.5 * rate(&before, |sample| sample.control);
    let checks = after.chunks(INTERVAL).zip(1..);
    checks
        .filter(|(samples, _)| rate(samples, |sample| sample.canary) > limit)
        .nth(4)
        .map(|(_, n)| n * INTERVAL)
}

/// As Kayenta, at each check: the 98 % interval of the shift lies above a quarter of its estimate.
pub(crate) fn mann_whitney(trace: &Trace) -> Option<usize> {
    const Z: f64 = 2.326_348;
    let [_, after] = sides(trace);
    let rates = |side| after.chunks(INTERVAL).map(|samples| rate(samples, side)).collect::<Vec<_>>();
    let (canary, control) = (rates(|sample| sample.canary), rates(|sample| sample.control));
    let is_worse = |&n: &usize| {
        let mut shifts: Vec<f64> =
            canary[..n].iter().flat_map(|a| control[..n].iter().map(move |b| a - b)).collect();
        let pairs = shifts.len() as f64;
        let mut ranked = |rank: f64| *shifts.select_nth_unstable_by(rank as usize, f64::total_cmp).1;
        ranked(pairs / 2.0 - Z * (pairs * (2.0 * n as f64 + 1.0) / 12.0).sqrt())
            > 0.25 * ranked(pairs / 2.0).abs()
    };
    (5..=canary.len()).find(is_worse).map(|n| n * INTERVAL)
}
