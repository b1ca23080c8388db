//! The Prometheus metrics.

use std::collections::VecDeque;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Metric, Registry};

use crate::home::name;
use crate::transaction::Rejection;

const SECONDS: [f64; 16] =
    [0.005, 0.01, 0.02, 0.035, 0.05, 0.075, 0.1, 0.15, 0.25, 0.4, 0.6, 0.9, 1.25, 2.5, 5.0, 10.0];
/// Longer than the time between two scrapes.
const RECENT: Duration = Duration::from_secs(3);

type Labelled<M> = Family<[(&'static str, String); 1], M>;
type Level = Gauge<u64, AtomicU64>;

/// The values that are computed for each scrape.
#[expect(clippy::struct_excessive_bools, reason = "each is one gauge")]
pub(crate) struct Levels {
    pub(crate) own: usize,
    /// The power of each member, and whether it is up.
    pub(crate) members: Vec<(u64, bool)>,
    pub(crate) leader: bool,
    pub(crate) caught_up: bool,
    pub(crate) height: u64,
    pub(crate) timeout_seconds: f64,
    pub(crate) round: u32,
    pub(crate) pool: usize,
    pub(crate) stopped: bool,
    pub(crate) forked: bool,
}

pub(crate) struct Metrics {
    pub(crate) block_interval: Histogram,
    pub(crate) commit: Histogram,
    pub(crate) proposal: Histogram,
    pub(crate) prevote: Histogram,
    pub(crate) precommit: Histogram,
    pub(crate) late_rounds: Counter,
    pub(crate) transactions: Counter,
    pub(crate) submissions: Counter,
    pub(crate) refused_submissions: Counter,
    /// When each recent message was done with, and how long that took.
    handled: VecDeque<(Instant, Duration)>,
    announcements: Labelled<Counter>,
    rejections: Labelled<Counter>,
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let seconds = || Histogram::new(SECONDS);
        Self {
            block_interval: seconds(),
            commit: seconds(),
            proposal: seconds(),
            prevote: seconds(),
            precommit: seconds(),
            late_rounds: Counter::default(),
            transactions: Counter::default(),
            submissions: Counter::default(),
            refused_submissions: Counter::default(),
            handled: VecDeque::new(),
            announcements: Family::default(),
            rejections: Family::default(),
        }
    }

    /// Notes that consensus has waited for the application since `began`.
    pub(crate) fn note_handling(&mut self, began: Instant) {
        while self.handled.pop_front_if(|(at, _)| at.elapsed() > RECENT).is_some() {}
        self.handled.push_back((Instant::now(), began.elapsed()));
    }

    pub(crate) fn count_announcement(&self, version: u8) {
        self.announcements.get_or_create(&[("version", version.to_string())]).inc();
    }

    pub(crate) fn reject(&self, rejection: Rejection) {
        self.rejections.get_or_create(&[("reason", rejection.reason.to_owned())]).inc();
    }

    pub(crate) fn text(&self, levels: &Levels) -> String {
        let mut registry = Registry::default();
        let r = &mut registry;
        let members = || levels.members.iter().enumerate();
        by_member(r, "consensus_member_power", "Voting power", members().map(|(at, member)| (at, member.0)));
        by_member(
            r,
            "consensus_member_up",
            "Connected, and voted recently",
            members().map(|(at, member)| (at, member.1.into())),
        );
        by_member(r, "consensus_member_self", "This validator", [(levels.own, 1)].into_iter());
        for (name, help, value) in [
            ("consensus_leader", "Proposes at the current or the next height", levels.leader.into()),
            ("consensus_caught_up", "At the height of its peers, and takes part", levels.caught_up.into()),
            ("consensus_height", "The last decided height", levels.height),
            ("consensus_round", "The current round", levels.round.into()),
            ("chain_pool_transactions", "Transactions that wait for a block", levels.pool as u64),
            ("chain_stopped", "The code lacks an active rule", levels.stopped.into()),
            ("chain_forked", "The state differs from that of the quorum", levels.forked.into()),
        ] {
            let level = Level::default();
            level.set(value);
            r.register(name, help, level);
        }
        let recent = self.handled.iter().filter(|(at, _)| at.elapsed() <= RECENT);
        let longest = recent.map(|(_, took)| *took).max().unwrap_or_default().as_secs_f64();
        for (name, help, value) in [
            (
                "consensus_timeout_seconds",
                "The shortest timeout that makes a round fail",
                levels.timeout_seconds,
            ),
            (
                "consensus_handling_seconds",
                "The longest time that a recent proposal or message took",
                longest,
            ),
        ] {
            let seconds = Gauge::<f64, AtomicU64>::default();
            seconds.set(value);
            r.register(name, help, seconds);
        }
        add(
            r,
            "consensus_rounds_above_zero",
            "Rounds that started after a round had failed",
            &self.late_rounds,
        );
        add(r, "consensus_block_interval_seconds", "From one commit to the next", &self.block_interval);
        add(r, "consensus_commit_seconds", "From the start of a height to its commit", &self.commit);
        add(
            r,
            "consensus_proposal_seconds",
            "From the start of a height to a judged proposal",
            &self.proposal,
        );
        add(r, "consensus_prevote_seconds", "From the start of a height to each prevote", &self.prevote);
        add(
            r,
            "consensus_precommit_seconds",
            "From the start of a height to each precommit",
            &self.precommit,
        );
        add(r, "chain_transactions", "Committed transactions", &self.transactions);
        add(r, "chain_submissions", "Requests that submit transactions", &self.submissions);
        add(r, "chain_refused_submissions", "Those that were refused", &self.refused_submissions);
        add(r, "chain_announcements", "Announcements that were taken from peers", &self.announcements);
        add(r, "chain_rejections", "Rejected requests, messages and blocks", &self.rejections);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string takes all text");
        text
    }
}

fn add(registry: &mut Registry, name: &str, help: &str, metric: &(impl Metric + Clone)) {
    registry.register(name, help, metric.clone());
}

fn by_member(registry: &mut Registry, metric: &str, help: &str, values: impl Iterator<Item = (usize, u64)>) {
    let family = Labelled::<Level>::default();
    for (member, value) in values {
        family.get_or_create(&[("member", name(member))]).set(value);
    }
    registry.register(metric, help, family);
}
