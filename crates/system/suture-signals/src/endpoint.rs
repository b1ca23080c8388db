//! Scrapes a service's own metrics, and turns counters into what happened since the last scrape.

use std::time::Instant;

use reqwest::Method;
use suture_agent::Metric;
use suture_fleet_api::signal::Reading;

use crate::counters::Counters;
use crate::exposition::{Samples, Selector, Series};
use crate::http::{self, Resource};
use crate::source::{self, Outcome, Source};

/// The server keeps no finer histogram.
const EDGES_MAX: usize = 64;

/// The metrics of the preset `http`, in the order of [`source::PRESET`].
pub(crate) fn preset() -> [Metric; 4] {
    const ALL: &str = "http_requests_total";
    let with_code = |code: &str| Metric::Counts(ALL.into(), format!("{ALL}{{code=~\"{code}\"}}"));
    let latency = Metric::Histogram("http_request_duration_seconds".into());
    [with_code("5.."), with_code("4.."), Metric::Rate(ALL.into()), latency]
}

/// The signals of the preset `cometbft`.
pub(crate) const COMETBFT: [&str; 3] = ["block_time", "rounds", "blocks"];

/// Their metrics.
pub(crate) fn cometbft() -> [Metric; 3] {
    let named = |name: &str| format!("cometbft_consensus_{name}");
    [
        Metric::Histogram(named("block_interval_seconds")),
        Metric::Gauge(named("rounds")),
        Metric::Rate(named("height")),
    ]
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
    /// Those of `all`, and those of `bad`.
    counters: [Counters; 2],
    /// Whether a page has had the metric of `bad`. After a restart, it may lack it until the first failure.
    has_had_bad: bool,
    /// The newest timestamp of a gauge.
    stamped: Option<f64>,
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
        Ok(Self {
            metric: metric.clone(),
            all,
            bad,
            counters: Default::default(),
            has_had_bad: false,
            stamped: None,
        })
    }

    fn read(&mut self, page: &str) -> Outcome {
        let all = self.all.samples(page)?;
        if all.is_empty() {
            return Err(format!("the page has no matching series of {}", self.all.name));
        }
        let bad = self.failures(page)?;
        if !all.values().chain(bad.values()).map(|sample| sample.value).sum::<f64>().is_finite() {
            return Err(format!("{} is not a finite number", self.all.name));
        }
        if matches!(self.metric, Metric::Gauge(_)) {
            return Ok(self.gauge(&all));
        }
        let now = Instant::now();
        let all = self.counters[0].advance(all, now);
        if !matches!(all, Ok(Some(_))) {
            // Failures start afresh with the requests. Else the first ones after a restart would be lost.
            self.counters[1] = Counters::default();
        }
        let bad = self.counters[1].advance(bad, now);
        let named = |selector: &Selector, why| format!("{} {why}", selector.name);
        let all = all.map_err(|why| named(&self.all, why))?;
        let bad = bad.map_err(|why| named(self.bad.as_ref().unwrap_or(&self.all), why))?;
        let Some((all, bad)) = all.zip(bad).filter(|(all, bad)| all.is_new || sum(&bad.series) > 0.0) else {
            return Ok(None);
        };
        let count = |series| sum(series).round() as u32;
        match self.metric {
            Metric::Counts(..) => Ok(Some(source::counts(count(&all.series), count(&bad.series)))),
            Metric::Histogram(_) => histogram(&all.series).map(Some),
            Metric::Rate(_) | Metric::Gauge(_) => Ok(all.rate.map(Reading::Gauge)),
        }
    }

    /// A sample with a timestamp counts once, or a value from before a patch would speak for the patch.
    fn gauge(&mut self, samples: &Samples) -> Option<Reading> {
        let newest = samples.values().try_fold(f64::MIN, |newest, sample| Some(newest.max(sample.time?)));
        let before = std::mem::replace(&mut self.stamped, newest);
        (newest.is_none() || newest > before)
            .then(|| Reading::Gauge(samples.values().map(|sample| sample.value).sum()))
    }

    /// Series of failures may appear with the first one. But a wrong name or label would hide them for ever.
    fn failures(&mut self, page: &str) -> Result<Samples, String> {
        let Some(bad) = &self.bad else { return Ok(Samples::new()) };
        let samples = bad.samples(page)?;
        self.has_had_bad = self.has_had_bad || bad.is_on(page);
        if !self.has_had_bad {
            return Err(format!(
                "the page has no metric {}; correct `bad`, or have the service write it from its start",
                bad.name
            ));
        }
        match bad.unknown_label(page) {
            Some(label) => Err(format!("{} has no label `{label}`", bad.name)),
            None => Ok(samples),
        }
    }
}

fn sum(series: &Series) -> f64 {
    series.values().sum()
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
