//! A chain and its nodes for the tests.

use std::convert::Infallible;

use suture_activation::{
    ChainId, Feature, Ledger, Member, MemberId, Node, Position, Reply, Request, Signal, Stance, State,
    Support, Terms, Unit, suture_activation_is_active,
};

pub(crate) fn chain() -> ChainId {
    ChainId::new(b"test").unwrap()
}

pub(crate) fn feature(name: &str) -> Feature {
    name.parse().unwrap()
}

/// Version 1 of `rule` at a height, with a threshold of 67 and a waiting period of 3.
pub(crate) fn terms(at: u64) -> Terms {
    Terms { feature: feature("rule"), version: 1, unit: Unit::Height, at, threshold: 67, wait: 3 }
}

pub(crate) fn patched() -> Support {
    Support::new().with(feature("rule"), 1..=3).unwrap().with(feature("other"), 1..=1).unwrap()
}

pub(crate) fn members(powers: &[u64]) -> Vec<Member> {
    (0..).zip(powers).map(|(id, &power)| Member { id: MemberId::from(id), power }).collect()
}

pub(crate) fn signals(senders: &[u64], stance: Stance, terms: Terms) -> Vec<(MemberId, Signal)> {
    senders.iter().map(|&sender| (sender.into(), Signal { chain: chain(), terms, stance })).collect()
}

pub(crate) fn snapshot(ledger: &Ledger) -> Vec<u8> {
    let mut bytes = Vec::new();
    ledger.encode(|part| bytes.extend_from_slice(part));
    bytes
}

pub(crate) struct Group {
    pub(crate) ledger: Ledger,
    pub(crate) members: Vec<Member>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) support: Support,
}

impl Group {
    pub(crate) fn new(powers: &[u64]) -> Self {
        let members = members(powers);
        let nodes = members.iter().map(|member| Node::new(chain(), member.id)).collect();
        Self { ledger: Ledger::new(chain(), 1), members, nodes, support: patched() }
    }

    /// Decides a block. Ten seconds pass with each block, and a term with every second one.
    pub(crate) fn block(&mut self, signals: Vec<(MemberId, Signal)>) {
        let height = self.ledger.position().height;
        let block = Position { height, term: height / 2, time: 10 * height };
        self.ledger.apply(block, &self.members, signals).unwrap();
    }

    /// Decides blocks with the signals of all nodes, until `height` is the next one.
    pub(crate) fn run_to(&mut self, height: u64) {
        while self.ledger.position().height < height {
            let nodes = self.members.iter().zip(&self.nodes);
            let signals = nodes.flat_map(|(member, node)| {
                node.signals(&self.ledger, &self.support).map(|signal| (member.id, signal))
            });
            self.block(signals.collect());
        }
    }

    pub(crate) fn ask(&mut self, node: usize, request: Request) -> Reply {
        self.nodes[node].handle(request, &self.ledger, &self.support, |_| Ok::<_, Infallible>(()))
    }

    pub(crate) fn state(&mut self, node: usize, request: Request) -> (State, Option<u64>) {
        match self.ask(node, request) {
            Reply::Standing(standing) => (standing.state, standing.at),
            Reply::Refused(refusal) => panic!("{request}: {refusal}"),
        }
    }

    pub(crate) fn tell_all(&mut self, request: Request) {
        for node in 0..self.nodes.len() {
            self.state(node, request);
        }
    }

    pub(crate) fn status(&mut self, node: usize) -> (State, Option<u64>) {
        self.state(node, Request::Status(feature("rule"), 1, Unit::Height))
    }

    pub(crate) fn is_active(&self) -> bool {
        suture_activation_is_active(self.ledger.rules(), "rule", 1)
    }
}
