//! What the processes of a service use, from `/proc`.

use std::collections::BTreeMap;
use std::fs;

use suture_fleet_api::signal::Reading;

use crate::source::{self, Last};

pub(crate) const NAMES: [&str; 5] = ["cpu", "memory", "threads", "descriptors", "restarts"];
const PAGES_PER_MIB: f64 = 256.0;

/// A PID with the start time of its process.
type Identity = (i32, u64);

struct Usage {
    /// Hundredths of a second, so their rate is the percentage of a core.
    ticks: f64,
    pages: f64,
    threads: f64,
}

/// `None` if the process has ended.
fn usage(pid: i32) -> Option<(Identity, Usage)> {
    let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    // Numbered as in proc(5).
    let field = |number: usize| fields.get(number - 3)?.parse::<f64>().ok();
    let usage = Usage { ticks: field(14)? + field(15)?, pages: field(24)?, threads: field(20)? };
    (fields[0] != "Z" || usage.threads > 1.0).then_some(((pid, field(22)? as u64), usage))
}

fn descriptors(pid: i32) -> Option<f64> {
    let path = format!("/proc/{pid}/fd");
    // Since Linux 6.2 the size is their number, which spares a long listing.
    let count = match fs::metadata(&path).ok()?.len() {
        0 => fs::read_dir(&path).ok()?.count() as u32,
        size => size as u32,
    };
    Some(count.into())
}

#[derive(Default)]
pub(crate) struct Processes {
    last: Last<BTreeMap<Identity, Usage>>,
    /// Processes that have ended and have no successor yet.
    ended: usize,
}

impl Processes {
    pub(crate) fn read(&mut self, pids: &[i32]) -> BTreeMap<String, Reading> {
        let all: BTreeMap<_, _> = pids.iter().copied().filter_map(usage).collect();
        let sum = |part: fn(&Usage) -> f64| Some(Reading::Gauge(all.values().map(part).sum()));
        let (memory, threads) = (sum(|one| one.pages / PAGES_PER_MIB), sum(|one| one.threads));
        let open = all.keys().map(|(pid, _)| descriptors(*pid)).sum::<Option<f64>>().map(Reading::Gauge);
        let is_running = !all.is_empty();
        let changes = self.last.advance(all, |old, new, elapsed| {
            let has_ended =
                |id: &&Identity| !new.contains_key(id) && usage(id.0).is_none_or(|now| now.0 != **id);
            self.ended += old.keys().filter(has_ended).count();
            let restarts = new.keys().filter(|id| !old.contains_key(id)).count().min(self.ended);
            self.ended -= restarts;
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
