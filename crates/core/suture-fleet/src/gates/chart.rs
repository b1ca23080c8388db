//! The chart of a gate. It covers the whole rollout, and gets coarser as that goes on.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use suture_fleet_api::view::Point;

const POINTS_MAX: usize = 300;

/// A sum of values, and their number.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Mean(f64, f64);

/// Canary, control and bound.
type Lines = [Mean; 3];

fn merged(a: Lines, b: Lines) -> Lines {
    [0, 1, 2].map(|line| Mean(a[line].0 + b[line].0, a[line].1 + b[line].1))
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Chart {
    pub(crate) unit: String,
    bins: Vec<(Timestamp, Lines)>,
    /// A bin takes two to the power of this many moments.
    halvings: u32,
    /// How many more the last bin takes.
    room: u32,
}

impl Chart {
    /// Adds a moment with the values of canary, control and bound.
    pub(crate) fn add(&mut self, at: Timestamp, values: [Option<f64>; 3]) {
        let lines =
            values.map(|value| value.map_or(Mean::default(), |value| Mean(value.clamp(-1e30, 1e30), 1.0)));
        self.follow_clock(at);
        if let Some((_, last)) = self.bins.last_mut().filter(|_| self.room > 0) {
            *last = merged(*last, lines);
            self.room -= 1;
            return;
        }
        if self.bins.len() >= POINTS_MAX {
            self.bins = self
                .bins
                .as_chunks::<2>()
                .0
                .iter()
                .map(|two| (two[0].0, merged(two[0].1, two[1].1)))
                .collect();
            self.halvings = self.halvings.saturating_add(1);
        }
        self.bins.push((at, lines));
        self.room = 2u32.saturating_pow(self.halvings) - 1;
    }

    /// If the clock was set back, the past moves with it.
    fn follow_clock(&mut self, now: Timestamp) {
        let Some(&(last, _)) = self.bins.last().filter(|(last, _)| *last > now) else { return };
        for (at, _) in &mut self.bins {
            *at = at.checked_sub(last.duration_since(now)).unwrap_or(Timestamp::MIN);
        }
    }

    /// Each point is the mean over the `smoothing` before it. Gaps stay gaps.
    pub(crate) fn points(&self, smoothing: SignedDuration) -> Vec<Point> {
        let point = |(index, &(at, own)): (usize, &(Timestamp, Lines))| {
            let recent =
                self.bins[..index].iter().rev().take_while(|bin| at.duration_since(bin.0) < smoothing);
            let all = recent.map(|bin| bin.1).fold(own, merged);
            let [canary, control, bound] =
                [0, 1, 2].map(|line| (own[line].1 > 0.0).then(|| all[line].0 / all[line].1));
            Point { at, canary, control, bound }
        };
        self.bins.iter().enumerate().map(point).collect()
    }
}
