//! The words for states, stages and times, which reports and the terminal share.

use std::time::Duration;

use suture_rollout::{Labels, Scope};
use suture_text::page::{counted, listed};

/// The nodes of a stage, such as `25 %`.
pub fn scope(scope: &Scope) -> String {
    match scope {
        Scope::Count(count) => counted(*count, "node"),
        Scope::Percent(percent) => format!("{percent} %"),
        Scope::Labels(chosen) => labels(chosen),
        Scope::Cohort(names) => listed(&names.iter().cloned().collect::<Vec<_>>(), 3),
    }
}

/// Labels as `service=web, tier=edge`.
pub fn labels(labels: &Labels) -> String {
    labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
}

/// A duration in its two largest units, such as `2.5s` or `1h 5m`.
pub fn time(time: Duration) -> String {
    let two = |large, unit, small, subunit| match small {
        0 => format!("{large}{unit}"),
        _ => format!("{large}{unit} {small}{subunit}"),
    };
    match (time.as_secs(), time.subsec_millis()) {
        (0, ms @ 1..) => format!("{ms}ms"),
        (s @ ..60, ms @ 100..) => format!("{s}.{}s", ms / 100),
        (s @ ..60, _) => format!("{s}s"),
        (s @ 60..3600, _) => two(s / 60, 'm', s % 60, 's'),
        (s @ 3600..86_400, _) => two(s / 3600, 'h', s / 60 % 60, 'm'),
        (s, _) => two(s / 86_400, 'd', s / 3600 % 24, 'h'),
    }
}

pub(crate) fn milliseconds(count: u64) -> String {
    time(Duration::from_millis(count))
}
