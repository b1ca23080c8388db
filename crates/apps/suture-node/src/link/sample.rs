//! Measures the signals of the machine and of each instance.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use suture_agent::SignalSettings;
use suture_signals::{Sampler, inside};

use super::{Link, Outbox};

pub(super) const EVERY: Duration = Duration::from_secs(1);
/// How many samples wait for a server that is away.
pub(super) const KEPT_MAX: usize = 120;

/// All that a sampler is made from.
#[derive(PartialEq)]
struct Setup {
    signals: Vec<SignalSettings>,
    /// The process through which its sources are reached.
    inside: Option<i32>,
    restarts: (u64, bool),
}

impl Setup {
    fn of(outbox: &Outbox) -> Self {
        let inside = outbox.main.filter(|_| !outbox.signals.is_empty());
        Self { signals: outbox.signals.clone(), inside, restarts: outbox.restarts }
    }

    fn sampler(&self, earlier: Option<(Self, Result<Sampler, String>)>) -> Result<Sampler, String> {
        let new = || Sampler::new(&self.signals).map_err(|why| why.to_string());
        let new = || self.inside.map_or_else(new, |pid| inside(pid, new).flatten());
        match earlier {
            Some((setup, sampler)) if setup == *self => sampler,
            // An ordered restart is no event of the service. Its counters and its processes begin anew.
            Some((setup, Ok(sampler))) if setup.restarts == self.restarts => {
                new().map(|new| new.continuing(sampler))
            }
            _ => new(),
        }
    }
}

pub(super) fn keep(link: &Link) {
    let (mut samplers, mut next) = (BTreeMap::new(), Instant::now());
    loop {
        let shared = link.wait(EVERY, |shared| shared.machine().patches.is_some());
        let wanted = shared.units.iter().map(|(name, unit)| {
            ((name.clone(), unit.outbox.id), Setup::of(&unit.outbox), unit.outbox.pids.clone())
        });
        let wanted: Vec<_> = wanted.collect();
        drop(shared);
        let (mut earlier, taken) = (std::mem::take(&mut samplers), Instant::now());
        let begin = |(key, setup, pids): (_, Setup, _)| {
            let mut sampler = setup.sampler(earlier.remove(&key));
            let deadline = sampler.as_mut().ok().filter(|_| !setup.restarts.1).map(Sampler::begin);
            (key, setup, pids, sampler, deadline)
        };
        let (mut readings, mut problems) = (Vec::new(), Vec::new());
        for (key, setup, pids, mut sampler, deadline) in wanted.into_iter().map(begin).collect::<Vec<_>>() {
            let (name, _): &(String, u64) = &key;
            let named = |why: &String| if name.is_empty() { why.clone() } else { format!("{name}: {why}") };
            problems.extend(sampler.as_ref().err().map(named));
            if let (Ok(sampler), Some(deadline)) = (&mut sampler, deadline) {
                let (signals, missing) = sampler.collect(Vec::as_slice(&pids), deadline);
                problems.extend(missing.iter().map(named));
                readings.extend(
                    (name.is_empty() || !signals.is_empty()).then(|| (name.clone(), setup.restarts, signals)),
                );
            }
            samplers.insert(key, (setup, sampler));
        }
        link.change(|shared| {
            for (name, restarts, signals) in readings {
                if let Some(unit) =
                    shared.units.get_mut(&name).filter(|unit| unit.outbox.restarts == restarts)
                {
                    unit.samples.push_back((taken, signals));
                    unit.samples.drain(..unit.samples.len().saturating_sub(KEPT_MAX));
                }
            }
        });
        link.problem("signals", (!problems.is_empty()).then(|| problems.join("; ")));
        next = (next + EVERY).max(taken + EVERY / 2);
        sleep(next.saturating_duration_since(Instant::now()));
    }
}
