//! Follows the counters of one selector from page to page: how much they have grown, and how fast.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use crate::exposition::{Labels, Sample, Samples, Series};

/// A restart makes counters fall once. If they fall this often within [`FALLS_WITHIN`], they aren't those
/// of one process.
const FALLS_MAX: usize = 3;
const FALLS_WITHIN: Duration = Duration::from_mins(2);
/// A series that was missing from up to this many pages goes on from its last value.
const ABSENCES_MAX: u8 = 10;

struct Counter {
    sample: Sample,
    seen: Instant,
    absences: u8,
    /// Its growth in a second. It is unknown until the second sample.
    rate: Option<f64>,
}

/// What has happened since the last page.
#[derive(Debug, PartialEq)]
pub(crate) struct Growth {
    pub(crate) series: Series,
    /// The growth of all in a second, once it is known for each.
    pub(crate) rate: Option<f64>,
    /// Whether the page is news. It isn't if all of its samples have their earlier timestamps.
    pub(crate) is_new: bool,
}

#[derive(Default)]
pub(crate) struct Counters {
    known: BTreeMap<Labels, Counter>,
    looked: Option<Instant>,
    falls: VecDeque<Instant>,
    /// The sum before the last fall.
    peak: Option<f64>,
}

impl Counter {
    /// The seconds up to a later sample, by their own timestamps if both have one.
    fn seconds_until(&self, sample: Sample, now: Instant) -> Option<f64> {
        match self.sample.time.zip(sample.time) {
            Some((old, new)) => (new > old).then_some(new - old),
            None => Some((now - self.seen).as_secs_f64().max(1e-3)),
        }
    }
}

impl Counters {
    /// Takes a page. Nobody knows what happened before the first one, and while the counters were reset.
    pub(crate) fn advance(&mut self, samples: Samples, now: Instant) -> Result<Option<Growth>, &'static str> {
        let looked = self.looked.replace(now);
        let shown = || self.known.iter().filter(|(_, counter)| counter.absences == 0);
        let before: f64 = shown().map(|(_, counter)| counter.sample.value).sum();
        let is_lower = |(labels, old): (&Labels, &Counter)| {
            samples.get(labels).is_some_and(|new| new.value < old.sample.value)
        };
        // A label such as `pid` gives another process other series.
        let are_replaced = shown().next().is_some()
            && !samples.is_empty()
            && !shown().any(|(labels, _)| samples.contains_key(labels));
        let has_fallen = are_replaced || shown().any(is_lower);
        // Counters that get back to where they were may be those of the earlier process again.
        let sum: f64 = samples.values().map(|sample| sample.value).sum();
        let has_returned = self.peak.take_if(|peak| sum >= *peak).is_some();
        if has_fallen {
            self.falls.push_back(now);
            self.peak = (sum < before).then_some(before);
        }
        self.falls.retain(|fall| now - *fall < FALLS_WITHIN);
        let since = looked.filter(|_| !has_fallen && !has_returned);
        if since.is_none() {
            self.known.clear();
        }
        let growth = self.keep(samples, since, now);
        if self.falls.len() >= FALLS_MAX {
            return Err("falls again and again; if several processes answer at this URL, give each a signal");
        }
        Ok(since.map(|_| growth))
    }

    fn keep(&mut self, samples: Samples, since: Option<Instant>, now: Instant) -> Growth {
        self.known.retain(|labels, counter| {
            counter.absences = if samples.contains_key(labels) { 0 } else { counter.absences + 1 };
            counter.absences <= ABSENCES_MAX
        });
        let mut growth = Growth { series: Series::new(), rate: Some(0.0), is_new: false };
        for (labels, sample) in samples {
            let old = self.known.get(&labels).filter(|old| old.sample.value <= sample.value);
            let step = match old {
                Some(old) => old.seconds_until(sample, now).map(|seconds| {
                    let grown = sample.value - old.sample.value;
                    (grown, Some(grown / seconds))
                }),
                // A new series began at zero. With timestamps, nobody knows when.
                None => Some((
                    sample.value,
                    since.map(|since| match sample.time {
                        Some(_) => 0.0,
                        None => sample.value / (now - since).as_secs_f64().max(1e-3),
                    }),
                )),
            };
            let (grown, rate) = step.unwrap_or((0.0, old.and_then(|old| old.rate)));
            if step.is_some() {
                growth.is_new = true;
                self.known.insert(labels.clone(), Counter { sample, seen: now, absences: 0, rate });
            }
            growth.rate = growth.rate.zip(rate).map(|(sum, rate)| sum + rate);
            growth.series.insert(labels, grown);
        }
        growth
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pages such as `a=5 b=7@20`, one each second. Gives the growth and the rate for each.
    fn follow(pages: &str) -> String {
        let (mut counters, begun) = (Counters::default(), Instant::now());
        let sample = |text: &str| {
            let (name, rest) = text.split_once('=').unwrap();
            let mut numbers = rest.split('@').map(|number| number.parse().unwrap());
            let sample = Sample { value: numbers.next().unwrap(), time: numbers.next() };
            ([("name".to_owned(), name.to_owned())].into(), sample)
        };
        let outcome = |(page, second): (&str, u64)| {
            let samples = page.split_whitespace().map(sample).collect();
            match counters.advance(samples, begun + Duration::from_secs(second)) {
                Ok(Some(Growth { series, rate, is_new: true })) => {
                    let rate = rate.map_or("?".to_owned(), |rate| rate.to_string());
                    format!("{}/{rate}", series.values().sum::<f64>())
                }
                Ok(_) => "-".to_owned(),
                Err(_) => "!".to_owned(),
            }
        };
        pages.split(',').zip(0..).map(outcome).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_rate_goes_by_the_timestamps_of_each_series() {
        assert_eq!(follow("a=0@0, a=0@0, a=100@10, a=100@10, a=100@20"), "- - 100/10 - 0/0");
        assert_eq!(
            follow("a=0@0 b=0@5, a=10@10 b=0@5, a=10@10 b=60@25, a=30@20 b=60@25"),
            "- 10/? 60/4 20/5"
        );
        assert_eq!(follow("a=0@1, a=4@1, a=6@3"), "- - 6/3");
    }

    #[test]
    fn the_difference_between_two_processes_is_never_growth() {
        assert_eq!(follow("a=900, a=100, a=901, a=101, a=902, a=102, a=103"), "- - - - - ! !");
        assert_eq!(follow("a=900, a=100, a=105, a=910, a=911"), "- - 5/5 - 1/1");
        assert_eq!(follow("a=100, b=900, a=101, b=901, b=902"), "- - - ! !");
    }

    #[test]
    fn counters_count_again_when_they_have_stopped_falling() {
        let steady = vec!["a=1"; FALLS_WITHIN.as_secs() as usize].join(",");
        let outcomes = follow(&format!("a=9, a=7, a=5, {steady}"));
        assert!(outcomes.starts_with("- - - ! !") && outcomes.ends_with("! 0/0 0/0"), "{outcomes}");
    }

    #[test]
    fn a_series_that_was_left_out_goes_on_or_begins_anew() {
        assert_eq!(follow("a=1 b=900, a=2, a=3 b=904"), "- 1/1 5/3");
        assert_eq!(follow("a=1 b=900, a=2, a=3 b=1"), "- 1/1 2/2");
    }
}
