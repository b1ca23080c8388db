//! What the processes of a service use, from `/proc`.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use suture_fleet_api::signal::Reading;
use suture_os::process::{Meter, Stat};

use crate::source::{self, Last};

pub(crate) const NAMES: [&str; 5] = ["cpu", "memory", "threads", "descriptors", "restarts"];
const PAGES_PER_MIB: f64 = 256.0;
/// A later process is not the successor of one that ended.
const RESTART_WITHIN: Duration = Duration::from_mins(5);

/// A PID with the start time of its process.
type Identity = (i32, u64);

struct Usage {
    parent: i32,
    /// Hundredths of a second, so their rate is the percentage of a core.
    ticks: f64,
    pages: f64,
    threads: f64,
}

/// `None` if the process has ended.
fn usage(pid: i32, stat: &Stat) -> Option<(Identity, Usage)> {
    #[expect(clippy::cast_precision_loss, reason = "both counts stay far below 2^52")]
    let number = |count: u64| count as f64;
    let usage = Usage {
        parent: stat.parent,
        ticks: number(stat.cpu_ticks),
        pages: number(stat.resident_pages),
        threads: stat.threads.into(),
    };
    (stat.state != 'Z' || stat.threads > 1).then_some(((pid, stat.start), usage))
}

type All = BTreeMap<Identity, Usage>;

/// The process among `all` that has forked this one.
fn parent<'a>(all: &'a All, child: &Usage) -> Option<&'a Identity> {
    all.range((child.parent, 0)..=(child.parent, u64::MAX)).next().map(|(id, _)| id)
}

/// The processes that no other has forked. Their children come and go in normal use.
fn main_processes(all: &All) -> impl Iterator<Item = &Identity> {
    all.iter().filter(|(_, one)| parent(all, one).is_none()).map(|(id, _)| id)
}

/// A sum in which a child counts only with what it has more than its parent.
///
/// The exact share of its memory would take a walk over its page tables, which delays the service.
fn without_inherited(all: &All, part: impl Fn(&Identity) -> Option<f64>) -> Option<Reading> {
    if all.len() == 1 {
        return all.keys().find_map(part).map(Reading::Gauge);
    }
    let parts: BTreeMap<_, _> = all.keys().map(|id| Some((id, part(id)?))).collect::<Option<_>>()?;
    let own = all.iter().map(|(id, one)| (parts[id] - parent(all, one).map_or(0.0, |id| parts[id])).max(0.0));
    Some(Reading::Gauge(own.sum()))
}

/// When the main processes ended that have no successor yet.
#[derive(Default)]
struct Ends(VecDeque<Instant>);

impl Ends {
    /// How many of the processes that have `begun` are successors.
    fn restarts(&mut self, now: Instant, ended: usize, begun: usize) -> usize {
        self.0.retain(|end| now - *end <= RESTART_WITHIN);
        self.0.extend(std::iter::repeat_n(now, ended));
        self.0.drain(..begun.min(self.0.len())).count()
    }
}

#[derive(Default)]
pub(crate) struct Processes {
    last: Last<All>,
    ends: Ends,
    meters: BTreeMap<i32, Meter>,
}

impl Processes {
    pub(crate) fn read(&mut self, pids: &[i32]) -> BTreeMap<String, Reading> {
        let mut earlier = std::mem::take(&mut self.meters);
        self.meters =
            pids.iter().map(|pid| (*pid, earlier.remove(pid).unwrap_or_else(|| Meter::new(*pid)))).collect();
        let all: All =
            self.meters.iter_mut().filter_map(|(pid, meter)| usage(*pid, &meter.stat().ok()?)).collect();
        let memory = without_inherited(&all, |id| Some(all[id].pages / PAGES_PER_MIB));
        let open = without_inherited(&all, |(pid, _)| self.meters[pid].descriptors().ok().map(f64::from));
        let threads = Some(Reading::Gauge(all.values().map(|one| one.threads).sum()));
        let is_running = !all.is_empty();
        let changes = self.last.advance(all, |old, new, elapsed| {
            let has_ended = |id: &&Identity| {
                !new.contains_key(id)
                    && Stat::of(id.0).ok().and_then(|stat| usage(id.0, &stat)).is_none_or(|now| now.0 != **id)
            };
            let ended = main_processes(old).filter(has_ended).count();
            let begun = main_processes(new).filter(|id| !old.contains_key(id)).count();
            let restarts = self.ends.restarts(Instant::now(), ended, begun);
            let ticks =
                new.iter().filter_map(|(id, one)| Some(one.ticks - old.get(id)?.ticks)).reduce(|a, b| a + b);
            Some((ticks.map(|ticks| source::rate(ticks, elapsed)), Reading::Gauge((restarts as u32).into())))
        });
        let (cpu, restarts) = changes.unzip();
        let readings = NAMES.into_iter().zip([cpu.flatten(), memory, threads, open, restarts]);
        readings
            .filter_map(|(name, reading)| Some((name.to_owned(), reading.filter(|_| is_running)?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_waits_for_a_successor_only_so_long() {
        let (mut ends, now) = (Ends::default(), Instant::now());
        assert_eq!(ends.restarts(now, 2, 0), 0);
        assert_eq!(ends.restarts(now + RESTART_WITHIN, 0, 1), 1);
        assert_eq!(ends.restarts(now + 2 * RESTART_WITHIN, 0, 1), 0);
    }
}
