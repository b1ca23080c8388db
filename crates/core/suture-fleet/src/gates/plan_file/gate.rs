//! A `[[gate]]` of a plan file.

use std::time::Duration;

use serde::Deserialize;
use suture_rollout::judge::Limits;
use suture_rollout::{Action, Labels};

use super::values::{Limit, MIB, Span};
use crate::gates::history::NAME_BYTES_MAX;
use crate::gates::rule::{Counted, GateRule, Range, Rule, Slo, Threshold, Unit};

const QUANTILE: f64 = 0.99;
/// It uses up 2 % of a month's budget in an hour.
const BURN_RATE: f64 = 14.4;
const WINDOW: Duration = Duration::from_mins(5);

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a [[gate]]")]
pub(super) struct GateTable {
    name: String,
    action: Option<Action>,
    compare: Option<String>,
    threshold: Option<String>,
    slo: Option<String>,
    promql: Option<String>,
    alerts: Option<Labels>,
    tolerated_ratio: Option<f64>,
    min_requests: Option<u64>,
    slower_than: Option<Span>,
    min: Option<Limit>,
    max: Option<Limit>,
    #[serde(rename = "for")]
    grace: Option<Span>,
    quantile: Option<f64>,
    objective: Option<Limit>,
    burn_rate: Option<f64>,
    window: Option<Span>,
}

fn require(holds: bool, what: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(what.to_owned()) }
}

fn name(text: String) -> Result<String, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
    if is_plain && (1..=NAME_BYTES_MAX).contains(&text.len()) {
        Ok(text)
    } else {
        Err(format!("`{text}` is not a name; use up to {NAME_BYTES_MAX} letters, digits, `_`, `-` and `.`"))
    }
}

/// Each method takes the keys that it uses out of the table.
impl GateTable {
    pub(super) fn gate(mut self) -> Result<GateRule, String> {
        let name = name(self.name.clone())?;
        let rule = self.rule().map_err(|what| format!("gate {name}: {what}"))?;
        match self.unused_key() {
            Some(key) => Err(format!("gate {name}: `{key}` means nothing for this kind of gate; remove it")),
            None => Ok(GateRule { name, action: self.action.unwrap_or(Action::Hold), rule }),
        }
    }

    fn rule(&mut self) -> Result<Rule, String> {
        match (
            self.compare.take(),
            self.threshold.take(),
            self.slo.take(),
            self.promql.take(),
            self.alerts.take(),
        ) {
            (Some(signal), None, None, None, None) => {
                let ratio = self.tolerated_ratio.take().unwrap_or(Limits::default().tolerated_ratio);
                require((1.0..=100.0).contains(&ratio), "give a `tolerated_ratio` from 1 to 100")?;
                Ok(Rule::Compare(self.counted(signal)?, ratio))
            }
            (None, Some(signal), None, None, None) => {
                let quantile = self.quantile.take().unwrap_or(QUANTILE);
                require(quantile > 0.0 && quantile < 1.0, "give a `quantile` between 0 and 1")?;
                let (min_requests, range) = (self.min_requests()?, self.range(1.0, MIB)?);
                Ok(Rule::Threshold(Threshold { signal: name(signal)?, quantile, min_requests, range }))
            }
            (None, None, Some(signal), None, None) => self.slo(signal).map(Rule::Slo),
            (None, None, None, Some(query), None) => {
                require(!query.trim().is_empty(), "the query is empty")?;
                // Prometheus counts in seconds, ratios and bytes.
                Ok(Rule::PromQl(query, self.range(100.0, 1.0)?))
            }
            (None, None, None, None, Some(labels)) => {
                Ok(Rule::Alerts(labels, Range { min: None, max: Some(0.0), unit: None, grace: self.grace() }))
            }
            _ => Err("give one of `compare`, `threshold`, `slo`, `promql` and `alerts`".into()),
        }
    }

    fn min_requests(&mut self) -> Result<u64, String> {
        let min_requests = self.min_requests.take().unwrap_or(Limits::default().least_requests);
        require(min_requests > 0, "give `min_requests` above zero")?;
        Ok(min_requests)
    }

    fn counted(&mut self, signal: String) -> Result<Counted, String> {
        let min_requests = self.min_requests()?;
        let slower_than = self.slower_than.take().map(|span| span.0.as_secs_f64());
        Ok(Counted { signal: name(signal)?, slower_than, min_requests })
    }

    fn grace(&mut self) -> Duration {
        self.grace.take().map_or(Duration::ZERO, |span| span.0)
    }

    /// A value of 1 stands for so many `percent`, or so many `bytes`.
    fn range(&mut self, percent: f64, bytes: f64) -> Result<Range, String> {
        let limits = [self.min.take(), self.max.take()];
        let mut units = limits.iter().filter_map(|limit| limit.as_ref()?.1);
        let unit = units.next();
        require(units.all(|other| Some(other) == unit), "give `min` and `max` in the same kind of unit")?;
        let [min, max] = limits.map(|limit| {
            limit.map(|Limit(value, unit)| match unit {
                Some(Unit::Percent) => value / percent,
                Some(Unit::Size) => value / bytes,
                Some(Unit::Time) | None => value,
            })
        });
        require(min.or(max).is_some(), "give `max`, `min` or both")?;
        require(min.into_iter().chain(max).all(f64::is_finite), "give finite limits")?;
        require(min.zip(max).is_none_or(|(min, max)| min <= max), "give a `min` that isn't above `max`")?;
        Ok(Range { min, max, unit, grace: self.grace() })
    }

    fn slo(&mut self, signal: String) -> Result<Slo, String> {
        let objective = self.objective.take().filter(|limit| matches!(limit.1, None | Some(Unit::Percent)));
        let objective = objective.map(|limit| limit.0).filter(|percent| (50.0..100.0).contains(percent));
        let objective = objective.ok_or("give an `objective` from 50 to below 100 percent, such as 99.9")?;
        let burn_rate = self.burn_rate.take().unwrap_or(BURN_RATE);
        let outage = 100.0 / (100.0 - objective);
        let reachable = format!("give a `burn_rate` above 0 and below {outage:.1}, which is a total outage");
        require(burn_rate > 0.0 && burn_rate < outage, &reachable)?;
        let window = self.window.take().map_or(WINDOW, |span| span.0);
        require((12..=3600).contains(&window.as_secs()), "give a `window` from 12s to 1h")?;
        Ok(Slo { counted: self.counted(signal)?, objective, burn_rate, window })
    }

    fn unused_key(&self) -> Option<&'static str> {
        let keys = [
            self.tolerated_ratio.and(Some("tolerated_ratio")),
            self.min_requests.and(Some("min_requests")),
            self.slower_than.and(Some("slower_than")),
            self.min.and(Some("min")),
            self.max.and(Some("max")),
            self.grace.and(Some("for")),
            self.quantile.and(Some("quantile")),
            self.objective.and(Some("objective")),
            self.burn_rate.and(Some("burn_rate")),
            self.window.and(Some("window")),
        ];
        keys.into_iter().flatten().next()
    }
}
