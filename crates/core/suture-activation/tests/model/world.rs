//! Calls the library for the model. It numbers the values and remembers the results, so states stay small.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::hash::Hash;
use std::sync::Arc;

use suture_activation::{
    ChainId, Feature, Ledger, Member, MemberId, Node, OPEN_POINTS_MAX, Reply, Request, Signal, Stance, State,
    Support, Terms, Unit, suture_activation_is_active,
};

pub(crate) const HONEST: usize = 3;
pub(crate) const POINTS_MAX: usize = 2;
pub(crate) const REQUESTS: [fn(Terms) -> Request; 3] = [Request::Arm, Request::Commit, Request::CallOff];
const BYZANTINE: usize = HONEST;
const STANCES: [Stance; 2] = [Stance::Commit, Stance::CallOff];
const FEATURE: &str = "rule";

/// The number of a value in a [`Table`].
pub(crate) type Id = u16;
/// The signals that each honest member has sent, one bit for each point and stance.
pub(crate) type Sent = [u8; HONEST];
type Block = Vec<(usize, Signal)>;

/// A mistake that the model must find.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Flaw {
    NeverStops,
    FollowsOwnCommit,
    ReportsOwnCallOff,
}

/// One honest node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Process {
    pub(crate) node: Id,
    pub(crate) ledger: Id,
    pub(crate) patched: bool,
}

/// What the library tells a process.
#[derive(Clone, Copy)]
pub(crate) struct View {
    pub(crate) height: usize,
    pub(crate) may_work: bool,
    pub(crate) applies_new_rule: bool,
    pub(crate) signals: u8,
    /// One bit for each point that the node reports as called off, or as activated.
    pub(crate) called_off: u8,
    pub(crate) activated: u8,
    pub(crate) stopped: bool,
    /// The stored state after each request for each point.
    pub(crate) after: [[Id; REQUESTS.len()]; POINTS_MAX],
}

/// The end of the chain, with a count of its signals that doesn't use the library.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Tip {
    pub(crate) ledger: Id,
    /// For each open point, one bit for each member that has committed in time, or has called off.
    ready: [u8; POINTS_MAX],
    against: [u8; POINTS_MAX],
    pub(crate) lacked_quorum: bool,
    pub(crate) was_vetoed: bool,
}

struct Table<T> {
    values: Vec<T>,
    ids: HashMap<T, Id>,
}

impl<T: Clone + Eq + Hash> Table<T> {
    fn new() -> Self {
        Self { values: Vec::new(), ids: HashMap::new() }
    }

    fn id(&mut self, value: T) -> Id {
        *self.ids.entry(value).or_insert_with_key(|value| {
            self.values.push(value.clone());
            Id::try_from(self.values.len() - 1).unwrap()
        })
    }

    fn get(&self, id: Id) -> &T {
        &self.values[usize::from(id)]
    }
}

pub(crate) struct World {
    terms: Vec<Terms>,
    flaw: Option<Flaw>,
    nodes: Table<Node>,
    ledgers: Table<Ledger<4>>,
    views: HashMap<Process, View>,
    successors: HashMap<(Tip, Sent), Arc<[Tip]>>,
    reloaded: HashMap<(Id, Id), (Id, Id)>,
}

fn chain() -> ChainId {
    ChainId::new(b"model").unwrap()
}

fn id(member: usize) -> MemberId {
    MemberId::from(member as u64)
}

fn feature() -> Feature {
    FEATURE.parse().unwrap()
}

impl World {
    pub(crate) fn new(points: &[u64], wait: u64, threshold: u8, flaw: Option<Flaw>) -> Self {
        let terms = |&at| Terms { feature: feature(), version: 1, unit: Unit::Height, at, threshold, wait };
        Self {
            terms: points.iter().map(terms).collect(),
            flaw,
            nodes: Table::new(),
            ledgers: Table::new(),
            views: HashMap::new(),
            successors: HashMap::new(),
            reloaded: HashMap::new(),
        }
    }

    pub(crate) fn start(&mut self, member: usize, patched: bool) -> Process {
        let node = self.nodes.id(Node::new(chain(), id(member)));
        Process { node, ledger: self.ledgers.id(Ledger::new(chain(), 1)), patched }
    }

    /// A new process without the patch, from the bytes of a stored state and of a ledger.
    pub(crate) fn restart(&mut self, member: usize, node: Id, ledger: Id) -> Process {
        let (node, ledger) = *self.reloaded.entry((node, ledger)).or_insert_with(|| {
            let mut snapshot = Vec::new();
            self.ledgers.get(ledger).encode(|bytes| snapshot.extend_from_slice(bytes));
            let node = Node::decode(&self.nodes.get(node).encode(), chain(), id(member)).unwrap();
            (self.nodes.id(node), self.ledgers.id(Ledger::decode(&snapshot, chain()).unwrap()))
        });
        Process { node, ledger, patched: false }
    }

    pub(crate) fn view(&mut self, process: Process) -> View {
        if let Some(view) = self.views.get(&process) {
            return *view;
        }
        let (node, ledger) = (self.nodes.get(process.node).clone(), self.ledgers.get(process.ledger));
        let support =
            if process.patched { Support::new().with(feature(), 1..=1).unwrap() } else { Support::new() };
        let status = node.status(feature(), 1, Unit::Height, ledger, &support);
        let mut view = View {
            height: ledger.position().height as usize,
            may_work: node.check(ledger, &support).is_ok() || self.flaw == Some(Flaw::NeverStops),
            applies_new_rule: process.patched && suture_activation_is_active(ledger.rules(), FEATURE, 1),
            signals: 0,
            called_off: 0,
            activated: 0,
            stopped: status.state == State::Stopped,
            after: [[process.node; REQUESTS.len()]; POINTS_MAX],
        };
        for (point, terms) in self.terms.iter().enumerate() {
            for signal in node.signals(ledger, &support).filter(|signal| signal.terms == *terms) {
                view.signals |= 1 << (2 * point + signal.stance as usize);
            }
            let mut standings = vec![status];
            for (kind, request) in REQUESTS.iter().enumerate() {
                let mut next = node.clone();
                if let Reply::Standing(standing) =
                    next.handle(request(*terms), ledger, &support, |_| Ok::<_, Infallible>(()))
                {
                    standings.push(standing);
                }
                view.after[point][kind] = self.nodes.id(next);
            }
            for standing in standings.iter().filter(|standing| standing.at == Some(terms.at)) {
                view.called_off |= u8::from(standing.state == State::CalledOff) << point;
                view.activated |= u8::from(matches!(standing.state, State::Active | State::Stopped)) << point;
            }
        }
        let before = &self.ledgers.values[0];
        match self.flaw {
            Some(Flaw::FollowsOwnCommit) => {
                let own = node.status(feature(), 1, Unit::Height, before, &support);
                view.applies_new_rule = own.state == State::Committed && own.at <= Some(status.position);
            }
            Some(Flaw::ReportsOwnCallOff) => view.called_off |= view.signals >> 1 & 1,
            _ => {}
        }
        self.views.insert(process, view);
        view
    }

    /// The ends of the chain after each block that can be decided next.
    pub(crate) fn successors(&mut self, tip: Tip, sent: Sent) -> Arc<[Tip]> {
        if let Some(tips) = self.successors.get(&(tip, sent)) {
            return tips.clone();
        }
        // A block holds all signals that were sent, or it leaves at least one out.
        let (mut tips, mut honest) = (BTreeSet::new(), Block::new());
        for member in 0..HONEST {
            for bit in (0..2 * POINTS_MAX).filter(|bit| sent[member] >> bit & 1 == 1) {
                honest.push((member, signal(self.terms[bit / 2], STANCES[bit % 2])));
                let mut fewer = sent;
                fewer[member] ^= 1 << bit;
                tips.extend(self.successors(tip, fewer).iter());
            }
        }
        for signals in self.byzantine() {
            let block: Block =
                signals.into_iter().map(|signal| (BYZANTINE, signal)).chain(honest.clone()).collect();
            let mut ledger = self.ledgers.get(tip.ledger).clone();
            let members = [0, 1, 2, 3].map(|member| Member { id: id(member), power: 1 });
            let signals = block.iter().map(|(member, signal)| (id(*member), *signal));
            ledger.apply(ledger.position(), &members, signals).unwrap();
            let ledger = self.ledgers.id(ledger);
            tips.insert(self.recount(Tip { ledger, ..tip }, &block));
        }
        self.successors.entry((tip, sent)).or_insert(tips.into_iter().collect()).clone()
    }

    /// What the Byzantine member may put into one block.
    fn byzantine(&self) -> Vec<Vec<Signal>> {
        let first = self.terms[0];
        let junk =
            (0..=OPEN_POINTS_MAX as u64).map(|far| signal(Terms { at: 100 + far, ..first }, Stance::CallOff));
        let other_terms = signal(Terms { wait: first.at - 1, threshold: 100, ..first }, Stance::Commit);
        let stances = self.terms.iter().flat_map(|terms| STANCES.map(|stance| vec![signal(*terms, stance)]));
        [vec![], junk.collect(), vec![other_terms]].into_iter().chain(stances).collect()
    }

    /// Counts a block by the specification, and compares that with each outcome in the ledger.
    fn recount(&mut self, mut tip: Tip, block: &Block) -> Tip {
        let observer = self.view(Process { node: 0, ledger: tip.ledger, patched: true });
        let height = observer.height as u64 - 1;
        for (point, terms) in self.terms.iter().enumerate() {
            for (member, signal) in block.iter().filter(|(_, signal)| signal.terms == *terms) {
                match signal.stance {
                    Stance::Commit => tip.ready[point] |= u8::from(height + terms.wait <= terms.at) << member,
                    Stance::CallOff => tip.against[point] |= 1 << member,
                }
            }
            tip.ready[point] &= !tip.against[point];
            let is_quorum = |members: u8| 25 * members.count_ones() >= terms.threshold.into();
            let (activated, called_off) =
                (observer.activated >> point & 1 == 1, observer.called_off >> point & 1 == 1);
            if activated && height < terms.at {
                tip.lacked_quorum |= height + 1 != terms.at || !is_quorum(tip.ready[point]);
            }
            tip.was_vetoed |= called_off && is_quorum(tip.ready[point] & !(1 << BYZANTINE));
            if called_off || observer.activated != 0 {
                // No later signal counts for a point with an outcome.
                (tip.ready[point], tip.against[point]) = (0, 0b1111);
            }
        }
        tip
    }
}

fn signal(terms: Terms, stance: Stance) -> Signal {
    Signal { chain: chain(), terms, stance }
}
