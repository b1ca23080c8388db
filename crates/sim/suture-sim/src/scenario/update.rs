//! The script of a full update.

use suture_patch::Method;

use crate::random::{Random, Stream};

/// The last second in which something goes wrong.
const MISHAPS_UNTIL: u64 = 120;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Update {
    pub(crate) nodes: usize,
    /// Whether all nodes are one group that needs a majority.
    pub(crate) is_group: bool,
    pub(crate) max_unavailable: usize,
    pub(crate) method: Method,
    /// The node on which the new version doesn't start.
    pub(crate) broken: Option<usize>,
    /// The seconds that a member needs to catch up.
    pub(crate) catch_up: u64,
    /// Each with its second and its node, in order.
    pub(crate) mishaps: Vec<(u64, usize, Mishap)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mishap {
    /// Its worker goes on.
    AgentRestart,
    WorkerKilled,
    ServerRestart,
    /// The next installation ends half-way.
    InstallationFails,
    /// For so many seconds.
    CutOff(u64),
    /// The new version crashes, if it runs, and nothing starts it again.
    Crash,
    /// An operator asks for it.
    RollBack,
}

impl Update {
    pub(super) fn generate(seed: u64) -> Self {
        let mut random = Random::new(seed, Stream::Update);
        let nodes = random.within(3..=6) as usize;
        let mut mishaps: Vec<_> = (0..random.within(0..=8))
            .map(|_| {
                let cut_off = Mishap::CutOff(random.within(1..=40));
                let usual = [
                    Mishap::AgentRestart,
                    Mishap::WorkerKilled,
                    Mishap::ServerRestart,
                    Mishap::InstallationFails,
                    cut_off,
                ];
                let mishap = if random.percent(80) {
                    random.pick(&usual)
                } else {
                    random.pick(&[Mishap::Crash, Mishap::RollBack])
                };
                (random.within(1..=MISHAPS_UNTIL), random.below(nodes), mishap)
            })
            .collect();
        mishaps.sort_by_key(|(second, ..)| *second);
        Self {
            nodes,
            is_group: random.percent(60),
            max_unavailable: random.within(1..=3) as usize,
            method: if random.percent(25) { Method::Migration } else { Method::Update },
            broken: random.percent(20).then(|| random.below(nodes)),
            catch_up: random.within(0..=12),
            mishaps,
        }
    }
}
