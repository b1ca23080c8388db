//! Holds the gates of a plan against the signals of its nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use suture_fleet_api::view::SignalKind;
use suture_text::duration;
use suture_text::page::listed;

use super::{Survey, misspelt};
use crate::gates::rule::{Counted, Rule, Slo, Threshold, Unit};

impl Survey<'_> {
    /// The kinds that the nodes have delivered of a signal.
    pub(super) fn kinds(&self, signal: &str) -> impl Iterator<Item = &SignalKind> {
        let kinds = self.sources.iter().filter_map(move |(own, _)| own.signals.get(signal));
        kinds.filter(|kind| **kind != SignalKind::Unknown)
    }

    pub(super) fn signals(&mut self) {
        let file = self.file;
        for gate in &file.gates {
            let Some(signal) = gate.rule.signal() else { continue };
            let place = format!("gate {}", gate.name);
            let known: BTreeSet<_> =
                self.sources.iter().flat_map(|(own, _)| own.signals.keys()).map(String::as_str).collect();
            if !known.contains(signal) {
                self.unreported(misspelt(
                    &format!("{place}: no node of the plan has the signal"),
                    signal,
                    known,
                ));
                continue;
            }
            let without =
                self.sources.iter().filter(|(own, _)| own.is_complete && !own.signals.contains_key(signal));
            let without: Vec<_> = without.flat_map(|(_, nodes)| nodes.clone()).collect();
            let mut warnings = BTreeSet::new();
            if !without.is_empty() {
                warnings.insert(format!(
                    "it will wait for `{signal}`, which the settings of {} lack",
                    listed(&without, 3)
                ));
            }
            let misfits: Vec<_> = self.kinds(signal).map(|kind| misfit(&gate.rule, kind)).collect();
            match misfits.first() {
                None => {
                    _ = warnings.insert(format!(
                        "no node has delivered `{signal}` yet; if that lasts, look at `suture agent status`"
                    ));
                }
                Some(Some(why)) if misfits.iter().all(Option::is_some) => {
                    self.fit.mistakes.push(format!("{place}: {why}"));
                }
                Some(_) => {
                    warnings.extend(misfits.into_iter().flatten().map(|why| format!("on some nodes, {why}")));
                }
            }
            if let Rule::Threshold(rule) = &gate.rule {
                warnings.extend(self.kinds(signal).filter_map(|kind| doubt(rule, kind)));
            }
            self.fit.warnings.extend(warnings.into_iter().map(|text| format!("{place}: {text}")));
        }
    }
}

/// Why a gate can't work with a signal of this kind.
fn misfit(rule: &Rule, kind: &SignalKind) -> Option<String> {
    let (Counted { signal, slower_than, .. }, needs_edge) = match rule {
        Rule::Compare(counted, _) => (counted, false),
        Rule::Slo(Slo { counted, .. }) => (counted, true),
        Rule::Threshold(rule) => return rule.misfit(kind),
        Rule::PromQl(..) | Rule::Alerts(..) => return None,
    };
    match (kind, slower_than) {
        (SignalKind::Gauge, _) => Some(format!("`{signal}` counts no requests; use `threshold`")),
        (SignalKind::Counts, Some(_)) => Some(format!("`{signal}` is no histogram; remove `slower_than`")),
        (SignalKind::Histogram(_), None) if needs_edge => {
            Some(format!("`{signal}` is a histogram; give `slower_than`"))
        }
        (SignalKind::Histogram(edges), Some(wanted)) => {
            let distance = |edge: &Duration| (edge.as_secs_f64() - wanted).abs();
            let edges = edges.iter().copied().map(Duration::from_nanos);
            let nearest = edges.min_by(|a, b| distance(a).total_cmp(&distance(b)))?;
            (distance(&nearest) > wanted * 1e-6).then(|| {
                format!(
                    "`slower_than` is no bucket edge of `{signal}`; the nearest is {}",
                    duration::words(nearest)
                )
            })
        }
        _ => None,
    }
}

/// Why a limit may not be what its author thinks.
fn doubt(rule: &Threshold, kind: &SignalKind) -> Option<String> {
    let signal = &rule.signal;
    match kind {
        _ if rule.misfit(kind).is_some() => None,
        SignalKind::Counts => (rule.range.max? >= 100.0)
            .then(|| format!("`{signal}` is a percentage, so it can't exceed `max`")),
        SignalKind::Histogram(edges) => {
            let last = Duration::from_nanos(*edges.last()?);
            (rule.range.max? > last.as_secs_f64()).then(|| {
                format!(
                    "`max` is above {}, the last bucket edge of `{signal}`, so slower requests make the gate wait and never fail",
                    duration::words(last)
                )
            })
        }
        SignalKind::Gauge | SignalKind::Unknown => {
            let unit = match rule.range.unit.filter(|_| rule.unit(kind).is_none())? {
                Unit::Time => "seconds",
                Unit::Percent => "percent, from 0 to 100",
                Unit::Size => "MiB",
            };
            Some(format!("the unit of `{signal}` is unknown, and the limit takes it to be {unit}"))
        }
    }
}
