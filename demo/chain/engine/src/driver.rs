//! Answers the engine's requests with calls of the application.

use std::time::Duration;

use bytes::Bytes;
use malachite::{AppMsg, Channels, NetworkMsg, Reply};
use malachite_app::streaming::{StreamContent, StreamId, StreamMessage};
use malachite_app::types::core::{CommitCertificate, HeightParams, Round, Validity, Value};
use malachite_app::types::sync::RawDecidedValue;
use malachite_app::types::{LocallyProposedValue, PeerId, ProposedValue, SignedConsensusMsg};
use malachite_engine::host::{Next, SyncedValueOutcome};
use malachite_engine::util::events::Event;
use tokio::time::{Instant, sleep_until};

use crate::application::{Decided, Observation, Pace, Shared, Verdict};
use crate::types::{Address, Block, Chain, Height, Part, Proposal, proposer};
use crate::{codec, watcher};

/// How often an application that holds is asked again.
const HOLD_INTERVAL: Duration = Duration::from_millis(100);
/// How far a proposal may be ahead, in heights or rounds. A validator further behind uses value sync.
const AHEAD_MAX: u32 = 4;
/// Most blocks that are kept for one round. An honest proposer sends one.
const BLOCKS_PER_ROUND_MAX: usize = 2;
/// Most blocks in one answer to a peer that is behind.
const SYNC_BLOCKS_MAX: usize = 64;

/// A request of the engine that is answered later.
enum Waiting {
    First(Reply<(Height, HeightParams<Chain>)>),
    Next(Reply<Next<Chain>>),
    /// The application couldn't judge a synced block. The engine asks again after the answer.
    Synced(Reply<SyncedValueOutcome<Chain>>),
}

pub(crate) struct Driver {
    application: Shared,
    own: Address,
    peers: Vec<PeerId>,
    parameters: HeightParams<Chain>,
    round: u32,
    /// The blocks of the next height that the engine knows.
    judged: Vec<ProposedValue<Chain>>,
    /// Proposals that the application can't judge yet.
    early: Vec<Proposal>,
    waiting: Vec<Waiting>,
    wake: Instant,
    outgoing: Vec<Part>,
}

impl Driver {
    pub(crate) fn new(
        application: Shared,
        own: Address,
        peers: Vec<PeerId>,
        parameters: HeightParams<Chain>,
        judged: Vec<ProposedValue<Chain>>,
    ) -> Self {
        let (early, waiting, outgoing) = Default::default();
        Self {
            application,
            own,
            peers,
            parameters,
            round: 0,
            judged,
            early,
            waiting,
            wake: Instant::now(),
            outgoing,
        }
    }

    pub(crate) async fn run(mut self, mut channels: Channels<Chain>) -> Result<(), String> {
        let stopped = || "the consensus engine has stopped; its log says why".to_owned();
        let mut events = channels.events.subscribe();
        loop {
            tokio::select! {
                request = channels.consensus.recv() => self.answer(request.ok_or_else(stopped)?)?,
                event = events.recv() => {
                    if let Ok(Event::Published(SignedConsensusMsg::Vote(vote))) = event {
                        self.application.lock().observe(watcher::voted(&vote));
                    }
                }
                () = sleep_until(self.wake), if !self.waiting.is_empty() => {
                    if self.answer_waiting() == Pace::Halt {
                        return Ok(());
                    }
                }
            }
            for part in std::mem::take(&mut self.outgoing) {
                let message = StreamMessage::new(StreamId::new(Bytes::new()), 0, StreamContent::Data(part));
                channels
                    .network
                    .send(NetworkMsg::PublishProposalPart(message))
                    .await
                    .map_err(|_| stopped())?;
            }
        }
    }

    fn next_height(&self) -> Height {
        Height(self.application.lock().height() + 1)
    }

    /// A reply fails only if the engine has stopped, which the next turn of the loop finds out.
    fn answer(&mut self, request: AppMsg<Chain>) -> Result<(), String> {
        match request {
            AppMsg::ConsensusReady { reply } => self.wait(Waiting::First(reply), Duration::ZERO),
            AppMsg::StartedRound { round, reply_value, .. } => {
                drop(reply_value.send(self.start_round(round)));
            }
            AppMsg::GetValue { height, round, reply, .. } => {
                if let Some(block) = self.propose(height, round) {
                    drop(reply.send(LocallyProposedValue::new(height, round, block)));
                }
            }
            AppMsg::RestreamProposal { height, round, valid_round, address, value_id } => {
                if let Some(known) = self.judged.iter().find(|known| known.value.id() == value_id) {
                    let block = known.value.clone();
                    self.outgoing.push(Part::Block(Proposal {
                        height,
                        round,
                        valid_round,
                        proposer: address,
                        block,
                    }));
                }
            }
            AppMsg::ReceivedProposalPart { from, part, reply, .. } => {
                drop(reply.send(part.content.into_data().and_then(|part| self.receive(from, part))));
            }
            AppMsg::Decided { certificate, reply, .. } => {
                self.commit(&certificate)?;
                let _ = reply.send(());
            }
            AppMsg::Finalized { reply, .. } => {
                let pace = self.application.lock().pace();
                self.wait(
                    Waiting::Next(reply),
                    if let Pace::After(time) = pace { time } else { Duration::ZERO },
                );
            }
            AppMsg::GetHistoryMinHeight { reply } => {
                let _ = reply.send(Height(self.application.lock().first_height()));
            }
            AppMsg::GetDecidedValues { range, reply } => {
                let heights = (range.start().0..=range.end().0).take(SYNC_BLOCKS_MAX);
                drop(reply.send(heights.map_while(|height| self.stored(height)).collect()));
            }
            AppMsg::ProcessSyncedValue { height, round, proposer, value_bytes, reply } => {
                let proposal = Proposal {
                    height,
                    round,
                    valid_round: Round::Nil,
                    proposer,
                    block: Block(value_bytes.into()),
                };
                if height != self.next_height() {
                    drop(reply.send(SyncedValueOutcome::LocalTransientError));
                } else if let Some(value) = self.judge(&proposal, true) {
                    drop(reply.send(SyncedValueOutcome::Verdict(value)));
                } else {
                    self.wait(Waiting::Synced(reply), HOLD_INTERVAL);
                }
            }
            AppMsg::ExtendVote { reply, .. } => drop(reply.send(None)),
            AppMsg::VerifyVoteExtensions { reply, .. } => drop(reply.send(Vec::new())),
        }
        Ok(())
    }

    fn wait(&mut self, request: Waiting, time: Duration) {
        self.waiting.push(request);
        self.wake = Instant::now() + time;
    }

    fn answer_waiting(&mut self) -> Pace {
        let pace = self.application.lock().pace();
        let (height, ready) = (self.next_height(), matches!(pace, Pace::After(_)));
        for request in std::mem::take(&mut self.waiting) {
            match request {
                Waiting::First(reply) if ready => drop(reply.send((height, self.parameters.clone()))),
                Waiting::Next(reply) if ready => {
                    drop(reply.send(Next::Start(height, self.parameters.clone())));
                }
                Waiting::Synced(reply) => drop(reply.send(SyncedValueOutcome::LocalTransientError)),
                request => self.wait(request, HOLD_INTERVAL),
            }
        }
        pace
    }

    fn start_round(&mut self, round: Round) -> Vec<ProposedValue<Chain>> {
        self.round = round.as_u32().unwrap_or(0);
        self.application.lock().observe(Observation::Round { round: self.round });
        std::mem::take(&mut self.early).into_iter().filter_map(|proposal| self.consider(proposal)).collect()
    }

    fn propose(&mut self, height: Height, round: Round) -> Option<Block> {
        if height != self.next_height() {
            return None;
        }
        // After a restart, the block in the WAL is the only one that may be proposed in its round.
        let earlier = self.judged.iter().find(|known| known.round == round && known.proposer == self.own);
        let block = match earlier {
            Some(known) => known.value.clone(),
            None => Block(self.application.lock().propose()?),
        };
        let proposal =
            Proposal { height, round, valid_round: Round::Nil, proposer: self.own, block: block.clone() };
        self.judged.push(value(&proposal, Validity::Valid));
        self.outgoing.push(Part::Block(proposal));
        Some(block)
    }

    fn receive(&mut self, from: PeerId, part: Part) -> Option<ProposedValue<Chain>> {
        let sender = self.peers.iter().position(|peer| *peer == from)?;
        match part {
            Part::Application(message) => {
                self.application.lock().receive(sender, &message);
                None
            }
            Part::Block(proposal) => {
                let (height, round) = (proposal.height, proposal.round);
                let expected = proposer(self.peers.len(), height.0, round.as_u32()?);
                let judged =
                    self.judged.iter().filter(|known| (known.height, known.round) == (height, round));
                let early = self.early.iter().filter(|known| (known.height, known.round) == (height, round));
                let wanted = sender == expected
                    && proposal.proposer.0 == expected
                    && height.0 <= self.next_height().0 + u64::from(AHEAD_MAX)
                    && round.as_u32()? <= self.round.saturating_add(AHEAD_MAX)
                    && judged.count() + early.count() < BLOCKS_PER_ROUND_MAX;
                wanted.then(|| self.consider(proposal))?
            }
        }
    }

    /// Judges a proposal, or keeps it for the start of a later round.
    fn consider(&mut self, proposal: Proposal) -> Option<ProposedValue<Chain>> {
        let next = self.next_height();
        let value = if proposal.height == next { self.judge(&proposal, false) } else { None };
        if value.is_none() && proposal.height >= next {
            self.early.push(proposal);
        }
        value
    }

    fn judge(&mut self, proposal: &Proposal, certified: bool) -> Option<ProposedValue<Chain>> {
        let value = match self.application.lock().judge(&proposal.block.0, certified) {
            Verdict::Valid => value(proposal, Validity::Valid),
            Verdict::Invalid => value(proposal, Validity::Invalid),
            Verdict::Unknown => return None,
        };
        self.judged.push(value.clone());
        Some(value)
    }

    fn commit(&mut self, certificate: &CommitCertificate<Chain>) -> Result<(), String> {
        let known = std::mem::take(&mut self.judged)
            .into_iter()
            .find(|known| known.value.id() == certificate.value_id);
        let block = known
            .ok_or_else(|| format!("the engine decided an unknown block at height {}", certificate.height))?;
        let round = certificate.round.as_u32().unwrap_or(0);
        let certificate = borsh::to_vec(certificate).map_err(|error| error.to_string())?;
        let mut application = self.application.lock();
        application.commit(&Decided { block: block.value.0, certificate }, round)?;
        self.outgoing.extend(application.announce().into_iter().map(Part::Application));
        self.round = 0;
        Ok(())
    }

    fn stored(&self, height: u64) -> Option<RawDecidedValue<Chain>> {
        let decided = self.application.lock().decided(height)?;
        codec::certified(decided.block, borsh::from_slice(&decided.certificate).ok()?).ok()
    }
}

fn value(proposal: &Proposal, validity: Validity) -> ProposedValue<Chain> {
    let Proposal { height, round, valid_round, proposer, block } = proposal.clone();
    ProposedValue { height, round, valid_round, proposer, value: block, validity }
}
