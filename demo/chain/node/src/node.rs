//! The validator: the application that the consensus engine calls.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use chain_engine::{Application, Decided, Observation, Pace, Verdict};
use suture_activation::{Agreement, Nonce, Offer, Reply};

use crate::block::{Block, SIGNALS_MAX, SignedSignal, TRANSACTIONS_MAX, member_id};
use crate::files::{self, at};
use crate::gossip::{self, Announcement};
use crate::handshake::Handshakes;
use crate::home::{Home, name};
use crate::members::{Members, Seen};
use crate::metrics::{Levels, Metrics};
use crate::outbox;
use crate::pool::Pool;
use crate::rules;
use crate::state::{bytes_of, chain_id};
use crate::store::Store;
use crate::transaction::{Rejection, Transaction};

/// How far the time of a proposal may be ahead of this validator's clock.
const CLOCK_SKEW_MAX_MS: u64 = 10_000;
const TIMINGS_MAX: usize = 4096;

const UNREADABLE: Rejection = Rejection { reason: "block", text: "the block can't be decoded" };
const FUTURE: Rejection = Rejection { reason: "time", text: "the time of the block is in the future" };
const FORKED: Rejection = Rejection { reason: "forked", text: "this validator has forked and stopped" };
const UNAGREED: Rejection = Rejection { reason: "handshake", text: "no versions are agreed with the sender" };

pub(crate) type Shared = Arc<Mutex<Node>>;

pub(crate) fn lock(node: &Shared) -> MutexGuard<'_, Node> {
    node.lock().expect("a panic ends the process")
}

/// How this validator saw one height.
#[derive(serde::Serialize)]
pub(crate) struct Timing {
    pub(crate) height: u64,
    /// The round that decided.
    round: u32,
    /// Unix time of the commit.
    committed_us: u64,
    /// From the start of the height to the commit.
    commit_us: u64,
}

pub(crate) struct Node {
    pub(crate) home: Arc<Home>,
    pub(crate) store: Store,
    pub(crate) metrics: Metrics,
    pub(crate) timings: VecDeque<Timing>,
    /// The reason why this validator has stopped for good.
    pub(crate) fork: Option<String>,
    pool: Pool,
    members: Members,
    activation: suture_activation::Node,
    handshakes: Handshakes,
    outbox: Option<PathBuf>,
    /// The last refusal of each peer in the log.
    refused: Vec<String>,
    /// The latest signals of each other member.
    signals: Vec<Vec<SignedSignal>>,
    round: u32,
    /// When the next height started, if it has.
    started: Option<Instant>,
    committed: Option<Instant>,
    /// The last obstacle in the log, so that it is written once.
    reported: Option<String>,
}

fn unix_time() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

fn now_ms() -> u64 {
    unix_time().as_millis() as u64
}

/// The activation requests that a validator has accepted, and its floors.
pub(crate) fn promises(home: &Home) -> Result<suture_activation::Node, String> {
    let (chain, id, path) = (chain_id(&home.engine.chain), member_id(home.engine.own), home.promises());
    match files::read_if_there(&path)? {
        Some(bytes) => suture_activation::Node::decode(&bytes, chain, id).map_err(at(&path)),
        None => Ok(suture_activation::Node::new(chain, id)),
    }
}

fn offering<'a>(activation: &'a suture_activation::Node, store: &'a Store) -> impl Fn(Nonce) -> Offer + 'a {
    let support = gossip::support();
    move |nonce| activation.offer(&store.state.ledger, &support, nonce)
}

impl Node {
    pub(crate) fn open(home: Arc<Home>, outbox: Option<PathBuf>) -> Result<Self, String> {
        let (store, engine, activation) = (Store::open(&home)?, &home.engine, promises(&home)?);
        let mut seen: Vec<_> =
            engine.members.iter().map(|member| Seen { power: member.power, ..Seen::default() }).collect();
        seen[engine.own].connected = true;
        Ok(Self {
            store,
            metrics: Metrics::new(),
            timings: VecDeque::new(),
            fork: None,
            pool: Pool::default(),
            members: Members { seen, own: engine.own, silence_max: home.block_time + 3 * engine.timeout },
            activation,
            handshakes: Handshakes::new(engine.own, engine.members.len()),
            outbox,
            refused: vec![String::new(); engine.members.len()],
            signals: vec![Vec::new(); engine.members.len()],
            round: 0,
            started: None,
            committed: None,
            reported: None,
            home,
        })
    }

    /// The reason why the running code must not take part in the next height.
    pub(crate) fn stop(&self) -> Option<String> {
        self.activation.check(&self.store.state.ledger, &gossip::support()).err().map(|stop| stop.to_string())
    }

    /// Takes the transactions of a client.
    pub(crate) fn submit(&mut self, transactions: Vec<Transaction>) -> Result<(), Rejection> {
        if self.fork.is_some() {
            return Err(FORKED);
        }
        rules::check_transactions(&transactions, self.store.state.ledger.rules())?;
        self.pool.admit(transactions, true)
    }

    /// Answers a line from the activation socket.
    pub(crate) fn activate(&mut self, line: &[u8]) -> Reply {
        let store = |bytes: &[u8]| {
            files::replace(&self.home.promises(), bytes).inspect_err(|error| eprintln!("{error}"))
        };
        self.activation.handle_line(line, &self.store.state.ledger, &gossip::support(), store)
    }

    pub(crate) fn levels(&self) -> Levels {
        let (height, own, count) = (self.height(), self.members.own, self.members.seen.len());
        let (stopped, forked) = (self.stop().is_some(), self.fork.is_some());
        let takes_part = !stopped && !forked;
        let is_up = |member| self.members.is_up(member, height) && (member != own || takes_part);
        let proposers = [(height + 1, self.round), (height + 2, 0)]
            .map(|(height, round)| chain_engine::proposer(count, height, round));
        Levels {
            own,
            members: self
                .members
                .seen
                .iter()
                .enumerate()
                .map(|(member, seen)| (seen.power, is_up(member)))
                .collect(),
            leader: proposers.contains(&own),
            caught_up: takes_part && self.members.is_caught_up(height),
            height,
            timeout_seconds: self.home.engine.timeout.as_secs_f64(),
            round: self.round,
            pool: self.pool.waiting().len(),
            stopped,
            forked,
        }
    }

    /// The versions that a member has agreed to, or why there are none.
    pub(crate) fn agreement(&self, member: usize) -> Result<Agreement, String> {
        self.handshakes.agreement(member, &offering(&self.activation, &self.store))
    }

    fn take_greeting(&mut self, member: usize, greeting: &[u8]) -> Result<(), Rejection> {
        let taken = self.handshakes.take(member, greeting, &offering(&self.activation, &self.store));
        let Err(why) = taken else { return Ok(()) };
        if self.refused[member] != why {
            eprintln!("no handshake with {}: {why}", name(member));
            self.refused[member] = why;
        }
        Err(UNAGREED)
    }

    fn take_announcement(&mut self, member: usize, message: &[u8]) -> Result<(), Rejection> {
        self.agreement(member).map_err(|_| UNAGREED)?;
        let Announcement { height, transactions, signals } =
            Announcement::decode(message, member, &self.home.engine.members)?;
        self.metrics.count_announcement(message[0]);
        self.signals[member] = signals;
        gossip::take_transactions(transactions, height, &self.store.state, &mut self.pool)
    }

    fn own_signals(&self) -> Vec<SignedSignal> {
        let (engine, support) = (&self.home.engine, gossip::support());
        let signals = self.activation.signals(&self.store.state.ledger, &support);
        signals.map(|signal| SignedSignal::new(engine.own, &signal, &engine.key)).collect()
    }

    fn report(&mut self, obstacle: String) {
        if self.reported.as_ref() != Some(&obstacle) {
            eprintln!("stopped before height {}: {obstacle}", self.height() + 1);
            self.reported = Some(obstacle);
        }
    }

    fn check(&self, block: &[u8], certified: bool) -> Result<(), Rejection> {
        let block: Block = borsh::from_slice(block).map_err(|_| UNREADABLE)?;
        if !certified && block.time_ms > now_ms() + CLOCK_SKEW_MAX_MS {
            return Err(FUTURE);
        }
        rules::check_block(&block, &self.store.state, &self.home.engine.members)
    }

    fn seconds_in_height(&self) -> f64 {
        self.started.map_or(0.0, |started| started.elapsed().as_secs_f64())
    }
}

impl Application for Node {
    fn height(&self) -> u64 {
        self.store.state.height()
    }

    fn first_height(&self) -> u64 {
        self.store.blocks.first()
    }

    fn pace(&mut self) -> Pace {
        if self.fork.is_some() {
            return Pace::Halt;
        }
        if let Some(stop) = self.stop() {
            self.report(stop);
            return Pace::Hold;
        }
        // Counted from the time in the last block, so that all validators start a height together.
        let age = Duration::from_millis(now_ms().saturating_sub(self.store.state.time_ms));
        Pace::After(self.home.block_time.saturating_sub(age))
    }

    fn propose(&mut self) -> Option<Vec<u8>> {
        let (state, time_ms) = (&self.store.state, now_ms());
        let ledger = &state.ledger;
        let (mut transactions, mut forbidden) = (Vec::new(), Vec::new());
        for transaction in self.pool.waiting().iter().take(TRANSACTIONS_MAX) {
            match rules::check_transactions(std::slice::from_ref(transaction), ledger.rules()) {
                Ok(()) => transactions.push(transaction.clone()),
                Err(rules::LACKING) => return None,
                Err(_) => forbidden.push(transaction.clone()),
            }
        }
        self.pool.remove(&forbidden);
        let counts = |signal: &SignedSignal| {
            signal.content().is_some_and(|(member, signal)| ledger.wants(member, &signal))
        };
        let signals = self.own_signals().into_iter().chain(self.signals.iter().flatten().cloned());
        let block = Block {
            height: state.height() + 1,
            time_ms: time_ms.max(state.time_ms + 1),
            root: state.root(),
            flag: ledger.rules().encode().to_vec(),
            transactions,
            signals: signals.filter(counts).take(SIGNALS_MAX).collect(),
        };
        (self.stop().is_none() && self.fork.is_none()).then(|| bytes_of(&block))
    }

    fn judge(&mut self, block: &[u8], certified: bool) -> Verdict {
        if self.pace() == Pace::Hold || self.fork.is_some() {
            return Verdict::Unknown;
        }
        let began = Instant::now();
        let result = self.check(block, certified);
        self.metrics.note_handling(began);
        if !certified {
            self.metrics.proposal.observe(self.seconds_in_height());
        }
        let Err(rejection) = result else { return Verdict::Valid };
        self.metrics.reject(rejection);
        match rejection {
            rules::LACKING => {}
            _ if !certified => return Verdict::Invalid,
            rules::ROOT => {
                let (height, root) = (self.height(), hex::encode(self.store.state.root()));
                let fork = format!(
                    "fork: the quorum doesn't have this validator's state root {root} after height {height}"
                );
                self.report(format!("{fork}. Load a snapshot from another validator"));
                self.fork = Some(fork);
            }
            _ => self
                .report(format!("the quorum has decided a block that this code rejects: {}", rejection.text)),
        }
        Verdict::Unknown
    }

    fn commit(&mut self, decided: &Decided, round: u32) -> Result<(), String> {
        let block = self.store.commit(decided, &self.home.engine.members)?;
        self.pool.remove(&block.transactions);
        self.metrics.transactions.inc_by(block.transactions.len() as u64);
        let took = self.started.take().map_or(Duration::ZERO, |started| started.elapsed());
        self.metrics.commit.observe(took.as_secs_f64());
        if let Some(last) = self.committed.replace(Instant::now()) {
            self.metrics.block_interval.observe(last.elapsed().as_secs_f64());
        }
        if self.timings.len() == TIMINGS_MAX {
            self.timings.pop_front();
        }
        let (committed_us, commit_us) = (unix_time().as_micros() as u64, took.as_micros() as u64);
        self.timings.push_back(Timing { height: block.height, round, committed_us, commit_us });
        if self.reported.take().is_some() {
            eprintln!("going on at height {}", block.height);
        }
        self.round = 0;
        Ok(())
    }

    fn decided(&self, height: u64) -> Option<Decided> {
        self.store.blocks.get(height)
    }

    fn receive(&mut self, member: usize, message: &[u8]) {
        let began = Instant::now();
        let taken = match message {
            [gossip::GREETING, greeting @ ..] => self.take_greeting(member, greeting),
            _ => self.take_announcement(member, message),
        };
        self.metrics.note_handling(began);
        if let Err(rejection) = taken {
            self.metrics.reject(rejection);
        }
    }

    fn announce(&mut self) -> Vec<Vec<u8>> {
        let (transactions, signals) = (self.pool.take_fresh(TRANSACTIONS_MAX), self.own_signals());
        let (offer, height) = (offering(&self.activation, &self.store), self.height());
        let greeting = self.handshakes.greet(&offer).map(|greeting| bytes_of(&(gossip::GREETING, greeting)));
        let has_news = !transactions.is_empty() || !signals.is_empty();
        let announcement = has_news.then(|| {
            Announcement { height, transactions, signals }.encode(&self.handshakes.agreements(&offer))
        });
        greeting
            .into_iter()
            .chain(announcement)
            .chain(self.outbox.iter().flat_map(|path| outbox::take(path)))
            .collect()
    }

    fn observe(&mut self, observation: Observation) {
        match observation {
            Observation::Round { round } => {
                self.round = round;
                self.started.get_or_insert_with(Instant::now);
                self.metrics.late_rounds.inc_by((round > 0).into());
            }
            Observation::Connected(member) => {
                self.members.seen[member].connected = true;
                self.handshakes.begin(member);
            }
            Observation::Disconnected(member) => {
                self.handshakes.end(member);
                let seen = &mut self.members.seen[member];
                *seen = Seen { power: seen.power, ..Seen::default() };
            }
            Observation::Tip { member, height } => self.members.seen[member].tip = height,
            Observation::Vote { member, height, precommit } => {
                self.members.seen[member].vote = Some((height, Instant::now()));
                if height == self.height() + 1 {
                    let histogram = if precommit { &self.metrics.precommit } else { &self.metrics.prevote };
                    histogram.observe(self.seconds_in_height());
                }
            }
        }
    }
}
