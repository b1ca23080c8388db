//! The gate `threshold`: each patched node must keep a signal within fixed limits.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_rollout::judge::Verdict;
use suture_text::page::counted;

use super::moment::{Member, Moment, STALE};
use super::rounded;
use crate::chart::Chart;
use crate::rule::Threshold;

/// For each node outside the limits: for how many measured seconds, and its last value.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Breaches(BTreeMap<String, (u64, f64)>);

fn level(rule: &Threshold, node: &Member<'_>, second: u64) -> Option<f64> {
    node.series(&rule.signal)?.level(node.since, second, rule.quantile)
}

impl Breaches {
    pub(super) fn tick(&mut self, rule: &Threshold, moment: &Moment<'_>, chart: &mut Chart) -> Verdict {
        if let Some(series) =
            moment.canary.iter().chain(&moment.control).find_map(|node| node.series(&rule.signal))
        {
            chart.unit = series.unit(&rule.signal, rule.quantile);
        }
        self.0.retain(|name, _| moment.canary.binary_search_by_key(&name.as_str(), |node| node.name).is_ok());
        let recent = moment.clock.as_secs().saturating_sub(STALE)..moment.seconds.end;
        let is_measured =
            |node: &Member<'_>| recent.clone().rev().any(|second| level(rule, node, second).is_some());
        // A breach counts even if it has ended within the same report.
        let ended: Vec<_> =
            moment.seconds.clone().flat_map(|second| self.judge(rule, moment, second, chart)).collect();
        let lasting = moment.canary.iter().filter_map(|node| {
            self.0.get(node.name).filter(|_| is_measured(node)).map(|breach| (node.name, *breach))
        });
        let (unit, allowed) = (&chart.unit, rule.range.words());
        if let Some((node, (seconds, value))) = lasting.chain(ended).max_by_key(|(_, breach)| breach.0) {
            let text = format!(
                "{node} has been outside the limit for {seconds} s: {unit} is {}, and must be {allowed}",
                rounded(value)
            );
            return if is_too_long(rule, seconds) { Verdict::Fail(text) } else { Verdict::Unsure(text) };
        }
        match moment.lack(&format!("value of `{}`", rule.signal), is_measured) {
            Some(why) => Verdict::Wait(why),
            None => Verdict::Pass(format!(
                "{unit} is {allowed} on {}",
                counted(moment.canary.len(), "patched node")
            )),
        }
    }

    /// Takes one second. Returns the breaches that were too long and have ended in it.
    fn judge<'a>(
        &mut self,
        rule: &Threshold,
        moment: &Moment<'a>,
        second: u64,
        chart: &mut Chart,
    ) -> Vec<(&'a str, (u64, f64))> {
        let [canary, control] = [&moment.canary, &moment.control].map(|arm| {
            arm.iter().filter_map(|node| Some((node.name, level(rule, node, second)?))).collect::<Vec<_>>()
        });
        let [worst, other] = [&canary, &control].map(|levels| {
            levels
                .iter()
                .map(|one| one.1)
                .max_by(|a, b| rule.range.excess(*a).total_cmp(&rule.range.excess(*b)))
        });
        chart.add(moment.time_of(second), [worst, other, rule.range.nearest(worst.or(other).unwrap_or(0.0))]);
        let mut ended = Vec::new();
        for (name, value) in canary {
            if rule.range.excess(value) > 0.0 {
                let breach = self.0.entry(name.to_owned()).or_default();
                *breach = (breach.0.saturating_add(1), value);
            } else if let Some(breach) = self.0.remove(name).filter(|breach| is_too_long(rule, breach.0)) {
                ended.push((name, breach));
            }
        }
        ended
    }
}

fn is_too_long(rule: &Threshold, seconds: u64) -> bool {
    Duration::from_secs(seconds) >= rule.range.grace
}
