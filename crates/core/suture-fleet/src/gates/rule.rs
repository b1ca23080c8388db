//! What a gate checks, as its plan says.

use std::time::Duration;

use suture_fleet_api::view::SignalKind;
use suture_rollout::{Action, Labels};

/// In a query, these stand for the names of the nodes.
pub(crate) const CANARY: &str = "$canary";
pub(crate) const CONTROL: &str = "$control";

#[derive(Debug, Clone)]
pub(crate) struct GateRule {
    pub(crate) name: String,
    pub(crate) action: Action,
    pub(crate) rule: Rule,
}

#[derive(Debug, Clone)]
pub(crate) enum Rule {
    /// With the tolerated ratio.
    Compare(Counted, f64),
    Threshold(Threshold),
    Slo(Slo),
    PromQl(String, Range),
    Alerts(Labels, Range),
}

impl Rule {
    pub(crate) fn needs_control(&self) -> bool {
        matches!(self, Self::Compare(..)) || matches!(self, Self::PromQl(query, _) if query.contains(CONTROL))
    }

    /// The signal of the agents that it reads.
    pub(crate) fn signal(&self) -> Option<&str> {
        match self {
            Self::Compare(counted, _) | Self::Slo(Slo { counted, .. }) => Some(&counted.signal),
            Self::Threshold(rule) => Some(&rule.signal),
            Self::PromQl(..) | Self::Alerts(..) => None,
        }
    }

    /// Whether it looks at the patched nodes, and not at the service as a whole.
    pub(crate) fn is_about_canary(&self) -> bool {
        self.signal().is_some() || matches!(self, Self::PromQl(query, _) if query.contains(CANARY))
    }

    /// What is measured. A child plan keeps the chart and the baseline of a gate if this stays the same.
    pub(crate) fn subject(&self) -> String {
        match self {
            Self::Compare(Counted { signal, slower_than, .. }, _) => {
                format!("compare {signal} {slower_than:?}")
            }
            Self::Threshold(Threshold { signal, quantile, .. }) => format!("threshold {signal} {quantile}"),
            Self::Slo(Slo { counted, .. }) => format!("slo {} {:?}", counted.signal, counted.slower_than),
            Self::PromQl(query, _) => format!("promql {query}"),
            Self::Alerts(labels, _) => format!("alerts {labels:?}"),
        }
    }
}

/// A signal that counts requests.
#[derive(Debug, Clone)]
pub(crate) struct Counted {
    pub(crate) signal: String,
    /// A bucket edge, in seconds.
    pub(crate) slower_than: Option<f64>,
    pub(crate) min_requests: u64,
}

#[derive(Debug, Clone)]
pub(crate) struct Threshold {
    pub(crate) signal: String,
    pub(crate) quantile: f64,
    pub(crate) min_requests: u64,
    pub(crate) range: Range,
}

impl Threshold {
    /// The unit of its values, if the kind or the name of the signal tells. A plain number has none.
    #[expect(clippy::option_option, reason = "a gauge's unit may be unknown, or known to be none")]
    pub(crate) fn unit(&self, kind: &SignalKind) -> Option<Option<Unit>> {
        match (kind, self.signal.as_str()) {
            (SignalKind::Counts, _) | (SignalKind::Gauge, "cpu") => Some(Some(Unit::Percent)),
            (SignalKind::Histogram(_), _) => Some(Some(Unit::Time)),
            (SignalKind::Gauge, "memory") => Some(Some(Unit::Size)),
            (SignalKind::Gauge, "threads" | "descriptors" | "restarts" | "throughput") => Some(None),
            (SignalKind::Gauge | SignalKind::Unknown, _) => None,
        }
    }

    /// Why the unit of its limits can't be that of such a signal.
    pub(crate) fn misfit(&self, kind: &SignalKind) -> Option<String> {
        let (written, own) = (self.range.unit?, self.unit(kind)?);
        let advice = match own {
            _ if own == Some(written) => return None,
            Some(Unit::Percent) => "a percentage, such as \"5%\"",
            Some(Unit::Time) => "a time, such as \"250ms\"",
            Some(Unit::Size) => "a size, such as \"512MiB\"",
            None => "a plain number",
        };
        Some(format!("the limit has another unit than `{}`; give {advice}", self.signal))
    }
}

/// What a limit was written as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Time,
    Percent,
    Size,
}

#[derive(Debug, Clone)]
pub(crate) struct Slo {
    pub(crate) counted: Counted,
    /// The percentage of good requests.
    pub(crate) objective: f64,
    pub(crate) burn_rate: f64,
    pub(crate) window: Duration,
}

/// The allowed values, and how long others are tolerated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Range {
    pub(crate) min: Option<f64>,
    pub(crate) max: Option<f64>,
    pub(crate) unit: Option<Unit>,
    pub(crate) grace: Duration,
}

impl Range {
    /// Positive outside the range. The worst of several values has the greatest.
    pub(crate) fn excess(&self, value: f64) -> f64 {
        (value - self.max.unwrap_or(f64::INFINITY)).max(self.min.unwrap_or(f64::NEG_INFINITY) - value)
    }

    /// The limit that matters for this value.
    pub(crate) fn nearest(&self, value: f64) -> Option<f64> {
        self.min.into_iter().chain(self.max).min_by(|a, b| (a - value).abs().total_cmp(&(b - value).abs()))
    }

    pub(crate) fn words(&self) -> String {
        let limits =
            [self.min.map(|min| format!("at least {min}")), self.max.map(|max| format!("at most {max}"))];
        limits.into_iter().flatten().collect::<Vec<_>>().join(" and ")
    }
}
