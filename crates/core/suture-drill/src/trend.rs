//! Compares the drills of each scenario over time.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;
use suture_fleet_api::act::Command;
use suture_fleet_api::drill::{Outcome, Report};
use suture_fleet_api::record::Record;

use crate::score::mean;

/// A trend covers so many drills.
const DRILLS_MAX: usize = 10;

/// A drill in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Past {
    /// When the server got its report.
    pub at: Timestamp,
    /// Who ran it.
    pub by: String,
    /// What happened.
    #[serde(flatten)]
    pub report: Report,
}

/// The last drills of one scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Trend {
    /// Its name.
    pub scenario: String,
    /// The score of the last finished drill, minus the mean of the finished ones before it.
    pub change: Option<i16>,
    /// Up to ten, the oldest first.
    pub drills: Vec<Past>,
}

/// The trend of each scenario in the log. The one that was drilled last comes last.
pub fn trends(log: &[(Timestamp, Record)]) -> Vec<Trend> {
    let mut scenarios = BTreeMap::<&str, (usize, Vec<Past>)>::new();
    for (index, (at, record)) in log.iter().enumerate() {
        if let Record::Acted { by, act, .. } = record
            && let Command::ReportDrill(report) = &act.command
        {
            let (last, drills) = scenarios.entry(&report.scenario).or_default();
            *last = index;
            drills.push(Past { at: *at, by: by.clone(), report: (**report).clone() });
            drills.drain(..drills.len().saturating_sub(DRILLS_MAX));
        }
    }
    let mut scenarios: Vec<_> = scenarios.into_iter().collect();
    scenarios.sort_by_key(|(_, (last, _))| *last);
    let trend = |(scenario, (_, drills)): (&str, (usize, Vec<Past>))| {
        let finished = drills.iter().filter(|past| is_finished(past.report.outcome));
        let scores: Vec<_> = finished.map(|past| past.report.score).collect();
        let change = scores.split_last().filter(|(_, earlier)| !earlier.is_empty());
        let change =
            change.map(|(last, earlier)| i16::from(*last) - i16::from(mean(earlier.iter().copied())));
        Trend { scenario: scenario.to_owned(), change, drills }
    };
    scenarios.into_iter().map(trend).collect()
}

/// Whether a drill counts for trends and schedules.
pub(crate) fn is_finished(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Passed | Outcome::Failed)
}
