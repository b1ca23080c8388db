//! The machines and their consensus groups as they really are. Consensus itself is a model: a group with
//! a quorum decides one block each second.

use std::convert::Infallible;

use suture_activation::{
    Ledger, Member, MemberId, Node, Position, Reply, Request, Signal, State, suture_activation_is_active,
};
use suture_rollout::Quorum;

use crate::host::{self, Code, Host, Validator};
use crate::scenario::{FEATURE, MEMBERS_MAX, Millis, Patch, SECOND, Scenario, Sight, Symptom};
use crate::violation::{Checked, Invariant};

pub(crate) struct Truth<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) now: Millis,
    pub(crate) hosts: Vec<Host>,
    pub(crate) chains: Vec<Chain>,
    /// The groups of each node.
    pub(crate) groups_of: Vec<Vec<usize>>,
    /// The blocks of the first group, if the plan has an activation.
    blocks: Vec<Block>,
    members: Vec<Member>,
    /// The ledger of a member that never fails.
    ledger: Ledger<MEMBERS_MAX>,
}

#[derive(Default)]
pub(crate) struct Chain {
    height: u64,
    /// The place of the leader among the members.
    leader: usize,
    /// The seconds without a block.
    pub(crate) halted: u64,
}

struct Block {
    position: Position,
    signals: Vec<(MemberId, Signal)>,
    has_new_rule: bool,
}

impl<'a> Truth<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        let mut truth = Self {
            scenario,
            now: 0,
            hosts: scenario.roles.iter().map(|_| Host::default()).collect(),
            chains: scenario.groups.iter().map(|_| Chain::default()).collect(),
            groups_of: vec![Vec::new(); scenario.nodes()],
            blocks: Vec::new(),
            members: Vec::new(),
            ledger: Ledger::new(host::chain_id(), 1),
        };
        for (index, group) in scenario.groups.iter().enumerate() {
            for &(node, power) in &group.members {
                truth.groups_of[node].push(index);
                if index == 0 && scenario.plan.activation.is_some() {
                    let validator = Validator::new(node);
                    truth.members.push(Member { id: validator.id, power });
                    truth.hosts[node].validator = Some(validator.into());
                }
            }
        }
        truth
    }

    /// Whether a member votes, if its group has a quorum.
    pub(crate) fn takes_part(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        let stalls = host.is_sick && matches!(self.scenario.patch, Patch::Bad(Symptom::Stall, _));
        host.is_connected() && host.behind_until <= self.now && !stalls && host.may_execute()
    }

    pub(crate) fn has_quorum(&self, group: usize) -> bool {
        self.scenario.groups[group].is_quorum(|node| self.takes_part(node))
    }

    pub(crate) fn leads(&self, group: usize, node: usize) -> bool {
        self.scenario.groups[group].members[self.chains[group].leader].0 == node
    }

    pub(crate) fn elect(&mut self, group: usize) {
        if self.scenario.sight != Sight::Declared {
            let leader = &mut self.chains[group].leader;
            *leader = (*leader + 1) % self.scenario.groups[group].members.len();
        }
    }

    pub(crate) fn position(&self) -> u64 {
        let activation = self.scenario.plan.activation.as_ref();
        activation.map_or(0, |activation| self.ledger.position().get(host::terms(activation, 0).unit))
    }

    /// The point at which the new rule has begun.
    pub(crate) fn active_since(&self) -> Option<u64> {
        self.ledger.rules().get(host::feature()).map(|rule| rule.at)
    }

    /// Whether the chain has decided that this point never activates.
    pub(crate) fn is_called_off(&self, at: u64) -> bool {
        self.scenario.plan.activation.as_ref().is_some_and(|activation| {
            let (request, store) =
                (Request::CallOff(host::terms(activation, at)), |_: &[u8]| Ok::<_, Infallible>(()));
            let mut onlooker = Node::new(host::chain_id(), MemberId::from(u64::MAX));
            let reply = onlooker.handle(request, &self.ledger, Code::Absent.support(), store);
            matches!(reply, Reply::Standing(standing) if standing.state == State::CalledOff)
        })
    }

    /// Executes the blocks that a member has missed, as far as the library lets it.
    pub(crate) fn follow(&mut self, node: usize) -> Checked {
        let host = &mut self.hosts[node];
        while host.validator.is_some() && host.is_connected() && host.may_execute() {
            let Some(Validator { ledger, .. }) = host.validator.as_deref_mut() else { break };
            let Some(block) = self.blocks.get(ledger.position().height as usize - 1) else { break };
            let has_new_rule =
                host.code == Code::On && suture_activation_is_active(ledger.rules(), FEATURE, 1);
            Invariant::NoFork.require(has_new_rule == block.has_new_rule, || {
                format!(
                    "{} applies another rule at height {}",
                    self.scenario.name(node),
                    block.position.height
                )
            })?;
            ledger
                .apply(block.position, &self.members, block.signals.iter().copied())
                .expect("it is the next");
        }
        Ok(())
    }

    /// Lets a group decide its next block. Returns whether it could.
    pub(crate) fn decide(&mut self, group: usize) -> Checked<bool> {
        let spec = &self.scenario.groups[group];
        spec.members.iter().try_for_each(|(node, _)| self.follow(*node))?;
        if !self.has_quorum(group) {
            self.chains[group].halted += 1;
            return Ok(false);
        }
        let voters: Vec<_> =
            spec.members.iter().map(|(node, _)| *node).filter(|node| self.takes_part(*node)).collect();
        self.chains[group].height += 1;
        let height = self.chains[group].height;
        // Proposers of a BFT chain take turns. Other leaders stay until they fail.
        if spec.quorum == Quorum::Bft && height.is_multiple_of(2)
            || !voters.iter().any(|node| self.leads(group, *node))
        {
            self.elect(group);
        }
        if group == 0 {
            for node in &voters {
                self.hosts[*node].voted = height;
            }
        }
        if group == 0 && !self.members.is_empty() {
            self.append(height, &voters);
            voters.iter().try_for_each(|node| self.follow(*node))?;
        }
        Ok(true)
    }

    fn append(&mut self, height: u64, voters: &[usize]) {
        let mut signals = Vec::new();
        for host in voters.iter().map(|node| &self.hosts[*node]) {
            if let Some(own) = &host.validator {
                signals.extend(
                    own.node.signals(&own.ledger, host.code.support()).map(|signal| (own.id, signal)),
                );
            }
        }
        let position = Position { height, term: 2 * height / 3, time: self.now / SECOND };
        let has_new_rule = self.active_since().is_some();
        self.ledger.apply(position, &self.members, signals.iter().copied()).expect("it is the next block");
        self.blocks.push(Block { position, signals, has_new_rule });
    }
}
