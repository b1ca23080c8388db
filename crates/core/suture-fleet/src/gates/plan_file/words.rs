//! Says what a plan file was understood to mean.

use std::time::Duration;

use suture_fleet_api::view::SignalKind;
use suture_rollout::Window;
use suture_text::duration;
use suture_text::page::counted;

use super::PlanFile;
use super::values::Nodes;
use crate::gates::rule::{Counted, Range, Rule, Slo, Threshold, Unit};

const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

impl PlanFile {
    /// The name of each gate, and when it fails. `kind` tells what is known about a signal.
    pub fn gate_words(&self, kind: impl Fn(&str) -> SignalKind) -> Vec<(String, String)> {
        self.gates.iter().map(|gate| (gate.name.clone(), rule(&gate.rule, &kind))).collect()
    }

    /// One sentence for each change window.
    pub fn window_words(&self) -> Vec<String> {
        self.plan.windows.iter().map(window).collect()
    }

    /// How many nodes may be unavailable at once.
    pub fn unavailable_words(&self) -> String {
        match self.unavailable {
            Nodes::Count(count) => counted(count, "node"),
            Nodes::Percent(percent) => format!("{percent} % of the nodes"),
        }
    }
}

fn window(Window { region, zone, days, from, to }: &Window) -> String {
    let names: Vec<_> = (1..).zip(DAYS).filter(|(day, _)| days.contains(day)).map(|(_, name)| name).collect();
    let days =
        if names.len() == DAYS.len() { "each day".to_owned() } else { format!("on {}", names.join(", ")) };
    let next = if from < to { "" } else { " of the next day" };
    let (from, to) = (from.strftime("%H:%M"), to.strftime("%H:%M"));
    format!("region `{region}` is open {days} from {from} to {to}{next}, in {zone}")
}

fn seconds(value: f64) -> String {
    Duration::try_from_secs_f64(value).map_or_else(|_| format!("{value}s"), duration::words)
}

fn bad(Counted { signal, slower_than, .. }: &Counted, kind: &SignalKind) -> String {
    match (slower_than, kind) {
        (Some(edge), _) => format!("requests of `{signal}` that are slower than {}", seconds(*edge)),
        (None, SignalKind::Histogram(_)) => format!("requests of `{signal}` above its old 90th percentile"),
        (None, _) => format!("bad requests of `{signal}`"),
    }
}

fn outside(range: &Range, unit: Option<Unit>) -> String {
    let value = |value: f64| match unit {
        Some(Unit::Time) => seconds(value),
        Some(Unit::Percent) => format!("{value} %"),
        Some(Unit::Size) => format!("{value} MiB"),
        None => value.to_string(),
    };
    let limits = [("below", range.min), ("above", range.max)];
    let limits: Vec<_> =
        limits.iter().filter_map(|(word, limit)| Some(format!("{word} {}", value((*limit)?)))).collect();
    format!("{}{}", limits.join(" or "), lasting(range))
}

fn lasting(range: &Range) -> String {
    if range.grace.is_zero() { String::new() } else { format!(" for {}", duration::words(range.grace)) }
}

fn threshold(rule: &Threshold, kind: &SignalKind) -> String {
    let Threshold { signal, quantile, min_requests, range } = rule;
    let needs = format!(", and needs {min_requests} requests");
    let (value, needs) = match kind {
        SignalKind::Counts => (format!("the share of bad requests of `{signal}`"), needs),
        SignalKind::Histogram(_) => (format!("quantile {quantile} of `{signal}`"), needs),
        SignalKind::Gauge | SignalKind::Unknown => (format!("`{signal}`"), String::new()),
    };
    format!(
        "fails if {value} is {} on a patched node{needs}",
        outside(range, range.unit.or(rule.unit(kind).flatten()))
    )
}

fn rule(rule: &Rule, kind: &impl Fn(&str) -> SignalKind) -> String {
    match rule {
        Rule::Compare(counted, ratio) => format!(
            "fails if patched nodes have more than {ratio} times the others' share of {}, and needs {} requests",
            bad(counted, &kind(&counted.signal)),
            counted.min_requests
        ),
        Rule::Threshold(rule) => threshold(rule, &kind(&rule.signal)),
        Rule::Slo(Slo { counted, objective, burn_rate, window }) => format!(
            "fails if {} use up the budget of {objective} % at more than rate {burn_rate} over {}, and needs {} requests",
            bad(counted, &SignalKind::Unknown),
            duration::words(*window),
            counted.min_requests
        ),
        Rule::PromQl(query, range) => format!("fails if a series of `{query}` is {}", outside(range, None)),
        Rule::Alerts(labels, range) => {
            let pairs: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
            let which = if pairs.is_empty() {
                "any alert".to_owned()
            } else {
                format!("an alert with {}", pairs.join(", "))
            };
            format!("fails if {which} fires{}", lasting(range))
        }
    }
}
