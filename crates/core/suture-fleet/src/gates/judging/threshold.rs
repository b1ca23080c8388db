//! The gate `threshold`: each patched node must keep a signal within fixed limits.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_rollout::judge::Verdict;
use suture_text::page::counted;

use super::moment::{Member, Moment, STALE};
use super::rounded;
use crate::gates::chart::Chart;
use crate::gates::history::Standing;
use crate::gates::rule::Threshold;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Breaches {
    /// For each node outside the limits: for how many seconds, and its last value.
    nodes: BTreeMap<String, (u64, f64)>,
    /// The second of that value. It doesn't outlive the clock.
    #[serde(skip)]
    read_at: BTreeMap<String, u64>,
}

fn level(rule: &Threshold, node: &Member<'_>, second: u64) -> Option<(f64, Standing)> {
    node.series(&rule.signal)?.level(node.since, second, rule)
}

impl Breaches {
    pub(super) fn tick(&mut self, rule: &Threshold, moment: &Moment<'_>, chart: &mut Chart) -> Verdict {
        if let Some(series) =
            moment.canary.iter().chain(&moment.control).find_map(|node| node.series(&rule.signal))
        {
            chart.unit = series.unit(&rule.signal, rule.quantile);
        }
        let misfit = |node: &Member<'_>| rule.misfit(&node.series(&rule.signal)?.kind());
        if let Some(why) = rule.range.unit.and_then(|_| moment.canary.iter().find_map(misfit)) {
            return Verdict::Wait(why);
        }
        self.nodes
            .retain(|name, _| moment.canary.binary_search_by_key(&name.as_str(), |node| node.name).is_ok());
        self.read_at.retain(|name, _| self.nodes.contains_key(name));
        let recent = moment.clock.as_secs().saturating_sub(STALE)..moment.seconds.end;
        let newest = |node| recent.clone().rev().find_map(|second| level(rule, node, second));
        let newest: BTreeMap<_, _> =
            moment.canary.iter().filter_map(|node| Some((node.name, newest(node)?))).collect();
        // A breach counts even if it has ended within the same report.
        let ended: Vec<_> =
            moment.seconds.clone().flat_map(|second| self.judge(rule, moment, second, chart)).collect();
        let outside = newest.iter().filter(|(_, (_, standing))| *standing == Standing::Outside);
        let lasting = outside.filter_map(|(name, _)| Some((*name, *self.nodes.get(*name)?)));
        let (unit, allowed) = (&chart.unit, rule.range.words());
        if let Some((node, (seconds, value))) = lasting.chain(ended).max_by_key(|(_, breach)| breach.0) {
            let text = format!(
                "{node} has been outside the limit for {seconds} s: {unit} is {}, and must be {allowed}",
                rounded(value)
            );
            return if is_too_long(rule, seconds) { Verdict::Fail(text) } else { Verdict::Unsure(text) };
        }
        let undecided = newest.iter().filter_map(|(node, (value, standing))| match standing {
            Standing::Doubtful => Some(Verdict::Unsure(format!(
                "{node} may be outside the limit by chance: {unit} is {}, and must be {allowed}",
                rounded(*value)
            ))),
            Standing::TooFew(count) => Some(Verdict::Wait(format!(
                "{node} has had {count} of the {} requests that the gate needs",
                rule.min_requests
            ))),
            Standing::Open(edge) => Some(Verdict::Wait(format!(
                "on {node}, {unit} is above the last bucket edge, {edge}, so nothing shows whether it is \
                 {allowed}; lower the limit, or give the histogram more buckets"
            ))),
            Standing::Inside | Standing::Outside => None,
        });
        let lack = moment.lack(&format!("value of `{}`", rule.signal), |node| newest.contains_key(node.name));
        let waiting = lack.map(Verdict::Wait).into_iter().chain(undecided);
        waiting.min_by_key(|verdict| !matches!(verdict, Verdict::Wait(_))).unwrap_or_else(|| {
            Verdict::Pass(format!("{unit} is {allowed} on {}", counted(moment.canary.len(), "patched node")))
        })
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
                .map(|(_, (value, _))| *value)
                .max_by(|a, b| rule.range.excess(*a).total_cmp(&rule.range.excess(*b)))
        });
        chart.add(moment.time_of(second), [worst, other, rule.range.nearest(worst.or(other).unwrap_or(0.0))]);
        let mut ended = Vec::new();
        for (name, (value, standing)) in canary {
            if standing == Standing::Outside {
                // A slow source skips seconds. Those count, unless the signal was missing.
                let before = self.read_at.insert(name.to_owned(), second);
                let passed = before.map(|before| second.saturating_sub(before)).filter(|gap| *gap <= STALE);
                let breach = self.nodes.entry(name.to_owned()).or_default();
                *breach = (breach.0.saturating_add(passed.unwrap_or(1)), value);
            } else if let Some(&breach) = self.nodes.get(name) {
                self.read_at.remove(name);
                // A value that doesn't decide only interrupts a breach that is still tolerated.
                let has_failed = is_too_long(rule, breach.0);
                if has_failed || standing == Standing::Inside {
                    self.nodes.remove(name);
                }
                ended.extend(has_failed.then_some((name, breach)));
            }
        }
        ended
    }
}

fn is_too_long(rule: &Threshold, seconds: u64) -> bool {
    Duration::from_secs(seconds) >= rule.range.grace
}
