//! What happens to a fleet on an ordinary day, and the fixes that go out on it.

use crate::random::{Random, Stream};

/// The last second in which something happens.
const BUSY: u64 = 100;

/// A good patch for the build that all machines begin with. Each is for a hole of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fix {
    First,
    /// It changes another function.
    Apart,
    /// It has the code of the first, and more.
    Whole,
    /// It changes the function of the first in another way.
    Rival,
    /// It is built on the first.
    Stacked,
}

impl Fix {
    pub(crate) const ALL: [Self; 5] = [Self::First, Self::Apart, Self::Whole, Self::Rival, Self::Stacked];

    /// The name of its rollout, its bundle and its delta.
    pub(crate) fn name(self) -> &'static str {
        ["first", "apart", "whole", "rival", "stacked"][self as usize]
    }

    /// The functions that it replaces, each with the version of its code.
    pub(crate) fn changes(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::First => &[("f", "1")],
            Self::Apart => &[("g", "1")],
            Self::Whole => &[("f", "1"), ("h", "1")],
            Self::Rival => &[("f", "2")],
            Self::Stacked => &[("k", "1")],
        }
    }

    pub(crate) fn base(self) -> Option<Self> {
        (self == Self::Stacked).then_some(Self::First)
    }

    /// Whether its code closes the hole of `other`.
    pub(crate) fn closes(self, other: Self) -> bool {
        other.changes().iter().all(|change| self.changes().contains(change))
    }
}

/// What a process was started from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    Old,
    /// The very build that this fix was made from.
    Of(Fix),
    /// A build that no bundle names, with all fixes or with none.
    Later(bool),
}

impl Release {
    pub(crate) fn closes(self, hole: Fix) -> bool {
        match self {
            Self::Old => false,
            Self::Of(fix) => fix.closes(hole) || fix.base() == Some(hole),
            Self::Later(has_all) => has_all,
        }
    }

    pub(crate) fn build_id(self) -> String {
        match self {
            Self::Old => "old".to_owned(),
            Self::Of(fix) => format!("with-{}", fix.name()),
            Self::Later(has_all) => if has_all { "later-with-all" } else { "later" }.to_owned(),
        }
    }
}

/// Numbers choose among the machines that exist at that time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occurrence {
    RollOut(Fix),
    Pause(Fix),
    RollBack(Fix),
    /// The key of its reviewer is revoked.
    Leaver(Fix),
    /// So many processes of a machine start anew.
    Restart(usize, usize, Release),
    AgentRestart(usize),
    /// From the server, for so many seconds.
    CutOff(usize, u64),
    /// A second machine starts from a copy of its disk.
    Cloned(usize),
    /// A new machine joins under its name.
    Rebuilt(usize),
    ScaleIn(usize),
    ScaleOut(Release),
    /// Whether it starts from a snapshot.
    ServerRestart(bool),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Day {
    pub(crate) nodes: usize,
    /// On each machine.
    pub(crate) processes: usize,
    /// Each with its second, in their order.
    pub(crate) occurrences: Vec<(u64, Occurrence)>,
}

impl Day {
    pub(crate) fn generate(seed: u64) -> Self {
        let random = &mut Random::new(seed, Stream::Day);
        let (nodes, processes) = (2 + random.below(3), 1 + random.below(2));
        let mut occurrences = vec![(2, Occurrence::RollOut(Fix::First))];
        for fix in &Fix::ALL[1..] {
            let second = random.within(5..=BUSY / 2);
            occurrences.extend(random.percent(50).then_some((second, Occurrence::RollOut(*fix))));
        }
        for _ in 0..random.pick(&[1, 2, 4, 8, 12]) {
            occurrences.push((random.within(1..=BUSY), occurrence(random)));
        }
        occurrences.sort_by_key(|(second, _)| *second);
        Self { nodes, processes, occurrences }
    }
}

fn occurrence(random: &mut Random) -> Occurrence {
    let (machine, fix) = (random.below(12), random.pick(&Fix::ALL));
    let release = random.pick(&[Release::Old, Release::Of(fix), Release::Later(false), Release::Later(true)]);
    match random.below(20) {
        0 => Occurrence::Pause(fix),
        1..3 => Occurrence::RollBack(fix),
        3 => Occurrence::Leaver(fix),
        4..7 => Occurrence::Restart(machine, 1 + random.below(2), Release::Old),
        7..10 => Occurrence::Restart(machine, 1 + random.below(2), release),
        10 => Occurrence::AgentRestart(machine),
        11 => Occurrence::CutOff(machine, random.pick(&[3, 20, 70])),
        12..14 => Occurrence::Cloned(machine),
        14 => Occurrence::Rebuilt(machine),
        15 => Occurrence::ScaleIn(machine),
        16..18 => Occurrence::ScaleOut(if random.percent(70) { Release::Old } else { release }),
        _ => Occurrence::ServerRestart(random.percent(50)),
    }
}
