//! What a rollout knows only while it runs: the last reports and verdicts, and its timers.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use jiff::Timestamp;

use crate::event::{Event, Lapse};
use crate::input::{Request, Signed};
use crate::judge::Verdict;
use crate::node::Report;
use crate::state::{Member, State};
use crate::status::Blocker;

/// A longer time between two inputs means that the clock jumped or the server stood still.
const GAP_MAX: Duration = Duration::from_secs(5);

/// All durations but `unrecorded_soak` are readings of `clock`.
#[derive(Debug, Clone, Default)]
pub(super) struct Observations {
    pub(super) now: Timestamp,
    /// The time that this server has watched. Jumps don't count.
    pub(super) clock: Duration,
    /// By the slot of each member.
    nodes: Vec<NodeObservations>,
    /// The slots of the nodes that have reported. It is never iterated, so its order can't matter.
    slots: HashMap<String, usize>,
    /// How many of the last reports see a peer as down.
    accusers: usize,
    /// Rises with each event.
    pub(super) revision: u64,
    pub(super) verdicts: BTreeMap<String, (Duration, Verdict)>,
    pub(super) drained: BTreeSet<String>,
    /// The nodes that other rollouts work on.
    pub(super) busy: BTreeSet<String>,

    pub(super) missing_since: BTreeMap<Blocker, Duration>,
    /// The lapse of each node that has one, by slot, and since when.
    pub(super) lapses: BTreeMap<usize, (Lapse, Duration)>,
    pub(super) last_tick: Duration,
    /// When all nodes were last checked for silence and lapses.
    pub(super) last_watch: Duration,
    pub(super) unrecorded_soak: Duration,
}

#[derive(Debug, Clone, Default)]
struct NodeObservations {
    report: Option<Report>,
    /// A report from before a jump has no time of arrival.
    arrived: Option<Duration>,
    /// When it last reported or joined, and when it last reported a process. Jumps leave both alone.
    heard: Duration,
    served: Duration,
    ordered_at: Duration,
    /// Whether the report sees any peer as down. Few do, and a tick asks for each pair of members.
    accuses: bool,
    /// The revision in which the report has caused no event.
    quiet_in: Option<u64>,
}

impl NodeObservations {
    fn hear(&mut self) {
        let Some(arrived) = self.arrived else { return };
        self.heard = arrived;
        if self.report.as_ref().is_some_and(Report::serves) {
            self.served = arrived;
        }
    }
}

impl Observations {
    fn of(&mut self, slot: usize) -> &mut NodeObservations {
        if self.nodes.len() <= slot {
            self.nodes.resize_with(slot + 1, NodeObservations::default);
        }
        &mut self.nodes[slot]
    }

    pub(super) fn last_report(&self, slot: usize) -> Option<&Report> {
        self.nodes.get(slot)?.report.as_ref()
    }

    pub(super) fn report_within(&self, slot: usize, age: Duration) -> Option<&Report> {
        let node = self.nodes.get(slot)?;
        node.report.as_ref().filter(|_| node.arrived.is_some_and(|arrived| self.since(arrived) <= age))
    }

    pub(super) fn set_report(&mut self, slot: usize, report: Option<Report>, arrived: Option<Duration>) {
        let node = self.of(slot);
        let mut peers =
            report.iter().flat_map(|report| report.groups.iter()).flat_map(|view| view.peers.values());
        let accuses = peers.any(|peer| peer.is_up == Some(false));
        let earlier = std::mem::replace(&mut node.accuses, accuses);
        (node.report, node.arrived, node.quiet_in) = (report, arrived, None);
        node.hear();
        self.accusers = self.accusers + usize::from(accuses) - usize::from(earlier);
    }

    /// Frees a slot for another node.
    pub(super) fn forget(&mut self, name: &str, slot: usize) {
        self.set_report(slot, None, None);
        self.slots.remove(name);
        self.lapses.remove(&slot);
    }

    /// Notes that the last report of a node causes no event in the present state.
    pub(super) fn set_quiet(&mut self, name: &str, slot: usize) {
        if !self.slots.contains_key(name) {
            self.slots.insert(name.to_owned(), slot);
        }
        self.nodes[slot].quiet_in = Some(self.revision);
    }

    /// Takes a report that only repeats a quiet one, as most do. Returns whether it was such a one.
    pub(super) fn renew(&mut self, name: &str, report: &Report) -> bool {
        let Some(node) = self.slots.get(name).map(|slot| &mut self.nodes[*slot]) else { return false };
        let last = node.report.as_mut().filter(|_| node.quiet_in == Some(self.revision));
        let Some(last) = last.filter(|last| report.repeats(last)) else { return false };
        (last.sequence, node.arrived) = (report.sequence, Some(self.clock));
        node.hear();
        true
    }

    /// For how long a node has not reported. After a restart, that counts from the restart.
    pub(super) fn silence(&self, member: &Member) -> Duration {
        self.since(self.nodes.get(member.slot).map_or_default(|node| node.heard))
    }

    /// For how long it has reported no process of the program.
    pub(super) fn idleness(&self, member: &Member) -> Duration {
        self.since(self.nodes.get(member.slot).map_or_default(|node| node.served))
    }

    pub(super) fn has_accusers(&self) -> bool {
        self.accusers > 0
    }

    pub(super) fn accuses(&self, slot: usize) -> bool {
        self.nodes.get(slot).is_some_and(|node| node.accuses)
    }

    pub(super) fn set_time(&mut self, now: Timestamp) {
        if now == self.now {
            return;
        }
        let gap = now.duration_since(self.now);
        if gap.unsigned_abs() > GAP_MAX {
            self.nodes.iter_mut().for_each(|node| node.arrived = None);
            self.verdicts.clear();
            self.now = now;
        } else if gap.is_positive() {
            self.clock += gap.unsigned_abs();
            self.now = now;
        }
    }

    pub(super) fn since(&self, reading: Duration) -> Duration {
        self.clock.saturating_sub(reading)
    }

    /// An order from before a restart counts from the restart.
    pub(super) fn age_of_order(&self, member: &Member) -> Duration {
        self.since(self.nodes.get(member.slot).map_or_default(|node| node.ordered_at))
    }

    /// Restarts the timers that an event concerns.
    pub(super) fn note(&mut self, event: &Event, state: &State) {
        match event {
            Event::Ordered(node, _) | Event::Recalled(node) | Event::Recognized(node) => {
                self.of(state.members[node].slot).ordered_at = self.clock;
            }
            Event::Joined(node) => {
                let clock = self.clock;
                let node = self.of(state.members[&node.name].slot);
                (node.heard, node.served) = (clock, clock);
            }
            Event::Soaked(time) => {
                self.unrecorded_soak = Duration::ZERO;
                if time.is_zero() {
                    // They were about fewer nodes.
                    self.verdicts.clear();
                }
            }
            Event::StageStarted(_) | Event::Accepted(Signed { request: Request::Resume, .. }) => {
                self.missing_since.clear();
            }
            _ => {}
        }
    }
}
