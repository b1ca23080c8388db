//! Scrapes a service's own metrics, and turns counters into what happened since the last scrape.

use reqwest::Method;
use suture_agent::Metric;
use suture_fleet_api::signal::Reading;

use crate::exposition::{Selector, Series};
use crate::http::{self, Resource};
use crate::source::{self, Last, Outcome, Source};

/// The server keeps no finer histogram.
const EDGES_MAX: usize = 64;

/// The metrics of the preset `http`, in the order of [`source::PRESET`].
pub(crate) fn preset() -> [Metric; 4] {
    const ALL: &str = "http_requests_total";
    let with_code = |code: &str| Metric::Counts(ALL.into(), format!("{ALL}{{code=~\"{code}\"}}"));
    let latency = Metric::Histogram("http_request_duration_seconds".into());
    [with_code("5.."), with_code("4.."), Metric::Rate(ALL.into()), latency]
}

/// One page, scraped once for all of its signals.
pub(crate) struct Endpoint {
    pub(crate) page: Resource,
    pub(crate) meters: Vec<Meter>,
}

impl Source for Endpoint {
    fn read(&mut self) -> Result<Vec<Outcome>, String> {
        let page = http::fetch(self.page.request(Method::GET).header("accept", http::METRICS))?;
        Ok(self.meters.iter_mut().map(|meter| meter.read(&page)).collect())
    }
}

/// One signal of a page.
pub(crate) struct Meter {
    metric: Metric,
    all: Selector,
    bad: Option<Selector>,
    last: Last<[Series; 2]>,
}

impl Meter {
    pub(crate) fn new(metric: &Metric) -> Result<Self, String> {
        let (Metric::Gauge(all) | Metric::Rate(all) | Metric::Counts(all, _) | Metric::Histogram(all)) =
            metric;
        let mut all = Selector::parse(all)?;
        if matches!(metric, Metric::Histogram(_)) && !all.name.ends_with("_bucket") {
            all.name.push_str("_bucket");
        }
        let bad = if let Metric::Counts(_, bad) = metric { Some(Selector::parse(bad)?) } else { None };
        Ok(Self { metric: metric.clone(), all, bad, last: Last::default() })
    }

    fn read(&mut self, page: &str) -> Outcome {
        let all = self.all.select(page)?;
        if all.is_empty() {
            return Err(format!("the page has no matching series of {}", self.all.name));
        }
        let bad =
            self.bad.as_ref().map(|bad| self.failures(bad, &all, page)).transpose()?.unwrap_or_default();
        if !(sum(&all) + sum(&bad)).is_finite() {
            return Err(format!("{} is not a finite number", self.all.name));
        }
        if matches!(self.metric, Metric::Gauge(_)) {
            return Ok(Some(Reading::Gauge(sum(&all))));
        }
        let reading = self.last.advance([all, bad], |old, new, elapsed| {
            let (all, bad) = (growth(&old[0], &new[0])?, growth(&old[1], &new[1])?);
            Some(match self.metric {
                Metric::Counts(..) => Ok(source::counts(sum(&all).round() as u32, sum(&bad).round() as u32)),
                Metric::Histogram(_) => histogram(&all),
                Metric::Rate(_) | Metric::Gauge(_) => Ok(source::rate(sum(&all), elapsed)),
            })
        });
        reading.transpose()
    }

    /// Series of failures may appear with the first one. But a wrong label would hide them for ever.
    fn failures(&self, bad: &Selector, all: &Series, page: &str) -> Result<Series, String> {
        let series = bad.select(page)?;
        let is_unknown = |label: &&String| !all.keys().any(|labels| labels.contains_key(*label));
        match bad.labels().find(is_unknown) {
            Some(label) if bad.name == self.all.name => Err(format!("{} has no label `{label}`", bad.name)),
            _ => Ok(series),
        }
    }
}

fn sum(series: &Series) -> f64 {
    series.values().sum()
}

/// A new series began at zero. After a reset, nobody knows what happened in the interval.
fn growth(old: &Series, new: &Series) -> Option<Series> {
    let grown = new.iter().map(|(labels, value)| (labels, value - old.get(labels).unwrap_or(&0.0)));
    grown.map(|(labels, value)| (value >= 0.0).then(|| (labels.clone(), value))).collect()
}

/// Adds up cumulative buckets. Only the edges that all histograms have can be kept.
fn histogram(series: &Series) -> Result<Reading, String> {
    let mut buckets: Vec<(f64, f64)> =
        series.iter().filter_map(|(labels, count)| Some((labels.get("le")?.parse().ok()?, *count))).collect();
    buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut groups: Vec<_> = buckets.chunk_by(|a, b| a.0.total_cmp(&b.0).is_eq()).collect();
    let all = groups.pop().filter(|last| last[0].0 == f64::INFINITY).ok_or("the bucket +Inf is missing")?;
    groups.retain(|group| group.len() == all.len() && group[0].0.is_finite());
    if groups.is_empty() {
        return Err("the histograms share no bucket; select one by its labels".into());
    }
    let kept = groups.iter().step_by(groups.len().div_ceil(EDGES_MAX));
    let mut below = 0;
    let counts = kept.clone().chain([&all]).map(|group| {
        let up_to = (group.iter().map(|bucket| bucket.1).sum::<f64>().round() as u32).max(below);
        up_to - std::mem::replace(&mut below, up_to)
    });
    Ok(Reading::Histogram { counts: counts.collect(), edges: kept.map(|group| group[0].0).collect() })
}
