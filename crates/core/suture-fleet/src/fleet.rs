//! The state of a fleet, and how records change it.

mod acts;
mod classes;
mod clones;
mod consensus;
mod desired;
mod exposure;
mod fixes;
mod followers;
mod instances;
mod joining;
mod pods;
mod programs;
mod proposals;
mod recovery;
mod refusals;
mod releases;
mod reports;
mod rules;
mod scans;
mod signers;
mod snapshot;
mod software;
mod steering;
mod tick;
mod traffic;
mod views;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::gates::History;
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use serde::{Deserialize, Serialize};
use suture_drill::Calendar;
use suture_fleet_api::act::{Act, Command, Steering};
use suture_fleet_api::proposal::{Proposal, ProposalSummary, RUNS};
use suture_fleet_api::record::{Record, RolloutRecord, cloned};
use suture_rollout::{Desired, Event, Input, Refusal, Rollout, Term};

use crate::access::Token;
use crate::done_acts::DoneActs;
use crate::gated::GatedRollout;
use crate::limits::line;
use crate::lists::Lists;
use crate::nodes::{Nodes, SILENCE, Standing};
use crate::pools::Pools;
use crate::terms::Terms;
pub use consensus::{Assessment, BundleSource};
pub use pods::Notice;
pub use scans::ReceivedScan;
pub use tick::Question;
pub use traffic::TrafficTask;

/// What the server has at hand. A plan that needs more is refused.
#[derive(Debug, Clone)]
pub struct Facilities {
    /// The time zones of change windows.
    pub zones: TimeZoneDatabase,
    /// Whether it can drain nodes.
    pub balancer: bool,
    /// Whether it can ask Prometheus.
    pub prometheus: bool,
    /// Whether it can ask Alertmanager.
    pub alertmanager: bool,
}

/// A bundle that has been uploaded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bundle {
    /// The SHA-256 of its statements.
    pub statements: String,
    /// The title from its dossier.
    pub title: String,
}

/// Nodes, tokens, bundles and rollouts.
///
/// A [snapshot](Self::snapshot) has each field. Only one that no record changes may be skipped.
#[derive(Debug, Serialize, Deserialize)]
pub struct Fleet {
    #[serde(skip, default = "snapshot::no_facilities")]
    facilities: Facilities,
    now: Timestamp,
    /// The time since this server began to lead.
    clock: Duration,
    terms: Terms,
    nodes: Nodes,
    pools: Pools,
    /// By the SHA-256 of the secret.
    tokens: BTreeMap<String, Token>,
    acts: DoneActs,
    bundles: BTreeMap<String, Bundle>,
    /// What the bundles change and close. It is read from their files, and is not in the log.
    #[serde(skip)]
    fixes: fixes::Fixes,
    /// The oldest first.
    rollouts: Vec<GatedRollout>,
    /// Each unconfirmed order, as rollout and node.
    in_flight: BTreeSet<(String, String)>,
    /// The text of the plan file between the act that creates a rollout and its first record.
    new_plan: Option<String>,
    /// The id of the last audit.
    audit: Option<String>,
    /// The oldest first.
    proposals: Vec<ProposalSummary>,
    /// The bundles of all proposals, also of replaced ones.
    proposed_bundles: BTreeSet<String>,
    scans: scans::Scans,
    /// The signatures on changes of the trust root.
    amendments: Vec<Act>,
    recovery: recovery::Recovery,
    /// What each node has last listed.
    #[serde(skip)]
    software: Lists,
    #[serde(skip)]
    cluster: pods::Cluster,
    drills: Calendar,
    signers: signers::Signers,
    traffic: traffic::Traffic,
    #[serde(skip)]
    history: History,
    #[serde(skip)]
    anonymous: refusals::Anonymous,
    /// Counts the reports that were taken.
    reports: u64,
    /// The second of `clock` in which gates were last asked.
    judged: Option<u64>,
    /// After a fail-over, no rollout moves before this time or before all nodes have reported.
    census_until: Duration,
    records: Vec<Record>,
    /// The nodes whose desired state may have changed.
    changed: BTreeSet<String>,
    all_changed: bool,
}

impl Fleet {
    /// A fleet with an empty log. All of its servers have the same `secret`.
    pub fn new(facilities: Facilities, secret: &[u8]) -> Self {
        Self {
            drills: Calendar::new(facilities.zones.clone()),
            facilities,
            now: Timestamp::UNIX_EPOCH,
            clock: Duration::ZERO,
            terms: Terms::new(secret),
            nodes: Nodes::default(),
            pools: Pools::default(),
            tokens: BTreeMap::new(),
            acts: DoneActs::default(),
            bundles: BTreeMap::new(),
            fixes: fixes::Fixes::default(),
            rollouts: Vec::new(),
            in_flight: BTreeSet::new(),
            new_plan: None,
            audit: None,
            proposals: Vec::new(),
            proposed_bundles: BTreeSet::new(),
            scans: scans::Scans::default(),
            amendments: Vec::new(),
            recovery: recovery::Recovery::default(),
            software: Lists::default(),
            cluster: pods::Cluster::default(),
            signers: signers::Signers::default(),
            traffic: traffic::Traffic::default(),
            history: History::default(),
            anonymous: refusals::Anonymous::default(),
            reports: 0,
            judged: None,
            census_until: Duration::ZERO,
            records: Vec::new(),
            changed: BTreeSet::new(),
            all_changed: false,
        }
    }

    /// Takes the next record of the log. Returns `None` if it doesn't fit those before it.
    pub fn replay(&mut self, at: Timestamp, record: &Record) -> Option<()> {
        self.now = at;
        if let Record::Rollout(name, RolloutRecord::Event(event)) = record {
            self.rollout_mut(name)?.machine.replay_event(event)?;
        }
        self.apply(record)
    }

    /// Sets the time for the next inputs. `clock` begins at zero and never jumps.
    pub fn set_time(&mut self, now: Timestamp, clock: Duration) {
        (self.now, self.clock) = (now, clock);
    }

    /// Begins a term of this server, after the whole log has been replayed.
    pub fn lead(&mut self, server: &str, lease: Term) {
        let term = self.terms.next(lease, self.now);
        if term.timeline != self.terms.current.timeline {
            self.census_until = self.clock + SILENCE;
        }
        self.record(Record::Led { server: line(server), term });
        for rollout in 0..self.rollouts.len() {
            self.tell(rollout, Input::Lead(term));
        }
    }

    /// The records since the last call. Store them in one transaction.
    pub fn take_records(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }

    /// The bundle with this SHA-256.
    pub fn bundle(&self, digest: &str) -> Option<&Bundle> {
        self.bundles.get(digest)
    }

    /// The signatures on changes of the trust root, the oldest first.
    pub fn amendments(&self) -> &[Act] {
        &self.amendments
    }

    /// Records that the caller has stored a bundle, or more statements about it.
    pub fn uploaded(&mut self, by: &str, digest: &str, bundle: Bundle) {
        if self.bundle(digest).is_none_or(|known| known.statements != bundle.statements) {
            let (by, title) = (by.to_owned(), line(&bundle.title));
            self.record(Record::Uploaded {
                by,
                bundle: digest.to_owned(),
                statements: bundle.statements,
                title,
            });
        }
    }

    fn rollout_mut(&mut self, name: &str) -> Option<&mut GatedRollout> {
        self.rollouts.iter_mut().rfind(|rollout| rollout.name == name)
    }

    fn record(&mut self, record: Record) {
        self.apply(&record).expect("inputs are checked before they become records");
        self.records.push(record);
    }

    fn record_about(&mut self, rollout: usize, record: RolloutRecord) {
        self.record(Record::Rollout(self.rollouts[rollout].name.clone(), record));
    }

    /// The caller records the events.
    fn step(&mut self, rollout: usize, input: Input) -> Result<Vec<Event>, Refusal> {
        self.rollouts[rollout].machine.step(self.now, input)
    }

    /// Gives a rollout an input that it may ignore.
    fn tell(&mut self, rollout: usize, input: Input) {
        let stage = self.rollouts[rollout].state().stage();
        let events = self.step(rollout, input).unwrap_or_default();
        self.record_events(rollout, stage, events);
    }

    /// Records the events of a step that began in `stage`, and the verdicts with which that stage ends.
    fn record_events(&mut self, rollout: usize, stage: usize, events: Vec<Event>) {
        let rolls_back = events.iter().any(|event| matches!(event, Event::RollbackStarted(_)));
        for event in events {
            if event == Event::Completed || event == Event::StageStarted(stage + 1) {
                for gate in self.rollouts[rollout].gates.views() {
                    self.record_about(
                        rollout,
                        RolloutRecord::Judged { gate: gate.name, text: line(&gate.text) },
                    );
                }
            }
            self.record_about(rollout, RolloutRecord::Event(event));
        }
        if rolls_back {
            self.announce_rollback(rollout);
        }
    }

    /// Changes everything but the state machines of rollouts, which apply their own events.
    fn apply(&mut self, record: &Record) -> Option<()> {
        match record {
            Record::Led { server, term } => self.terms.begin(server, *term),
            Record::EntriesLost(_, term) => _ = self.terms.lost.insert(*term),
            Record::Recovered(_, part) => self.apply_recovered(part)?,
            Record::Acted { by, act, .. } => self.apply_act(by, act)?,
            Record::Joined { node, token, key } => self.apply_join(node, token, key)?,
            Record::Admitted { node, key } => self.apply_admission(node, key),
            Record::Placed(placement) => self.apply_placement(placement),
            Record::Ended(node) => self.apply_end(node)?,
            Record::Kept(node) => self.nodes.keep(node)?,
            Record::Runs { node, subject } => {
                self.nodes
                    .by_name
                    .get_mut(node)?
                    .node
                    .labels
                    .insert(Proposal::label(subject), RUNS.to_owned());
            }
            Record::PoolClosed { token, .. } => self.pools.0.get_mut(token)?.is_known_closed = true,
            Record::Cloned { node, machines } => {
                let machine = self.nodes.by_name.get_mut(node)?;
                (machine.cloned, machine.audit) = (Some(cloned(node, machines)), None);
            }
            Record::Alone(node) => self.nodes.by_name.get_mut(node)?.cloned = None,
            Record::Uploaded { bundle, statements, title, .. } => {
                self.bundles
                    .insert(bundle.clone(), Bundle { statements: statements.clone(), title: title.clone() });
            }
            Record::Scanned { digest, .. } => self.scans.apply(digest),
            Record::Audited { node, audit } => self.nodes.by_name.get_mut(node)?.audit = Some(audit.clone()),
            Record::Draining { node, saved } => self.traffic.begin(node, saved, self.clock),
            Record::Restored(node) => self.traffic.end(node),
            Record::Rollout(name, RolloutRecord::Created(plan)) => {
                let machine = Rollout::replay((**plan).clone(), self.facilities.zones.clone(), &[]).ok()?;
                self.rollouts.push(GatedRollout::new(name, self.now, machine, self.new_plan.take()?)?);
            }
            Record::Rollout(name, RolloutRecord::Event(event)) => {
                let (now, clock) = (self.now, self.clock);
                self.rollout_mut(name)?.note(event, now, clock);
                self.rollout_mut(name)?.note_exposure(event, now);
                if let Event::Ordered(node, _) = event {
                    let others = self.rollouts.iter_mut().filter(|other| other.name != *name);
                    others.for_each(|other| other.note_other(name, node, now));
                }
                match event {
                    Event::Ordered(node, _) => _ = self.in_flight.insert((name.clone(), node.clone())),
                    Event::Confirmed(node) | Event::Replaced(node) | Event::Forgotten(node) => {
                        _ = self.in_flight.remove(&(name.clone(), node.clone()));
                    }
                    Event::Recognized(node)
                        if self.rollout_mut(name)?.state().members().get(node)?.in_flight =>
                    {
                        self.in_flight.insert((name.clone(), node.clone()));
                    }
                    _ => {}
                }
            }
            Record::Rollout(name, RolloutRecord::Operated { node, desired, pause_us, .. }) => {
                let rollout = self.rollout_mut(name)?;
                rollout.longest_pause_us = rollout.longest_pause_us.max(*pause_us);
                if *desired == Desired::On {
                    rollout.exposed_since.remove(node);
                }
            }
            Record::Rollout(..)
            | Record::Refused { .. }
            | Record::DrillOverdue { .. }
            | Record::KeyExpires { .. } => {}
        }
        self.drills.apply(self.now, record);
        self.signers.apply(self.now, record);
        self.terms.size += 1;
        self.note_recovery(record);
        self.note_changes(record);
        Some(())
    }

    fn apply_act(&mut self, by: &str, act: &Act) -> Option<()> {
        self.acts.add(by, act);
        match &act.command {
            Command::Create { plan, .. } => self.new_plan = Some(plan.clone()),
            Command::Steer { rollout, request: Steering::Replace { plan, .. } } => {
                self.rollout_mut(rollout)?.replace_file(plan)?;
            }
            Command::Steer { rollout, request: Steering::Arm(_) } => {
                self.rollout_mut(rollout)?.acts = vec![act.clone()];
            }
            Command::Steer { rollout, request: Steering::Activate(_) } => {
                self.rollout_mut(rollout)?.acts.push(act.clone());
            }
            Command::Login
            | Command::Acknowledge
            | Command::Steer { .. }
            | Command::ScheduleDrill { .. }
            | Command::ReportDrill(_) => {}
            Command::Invite { node, token, expires } => self.nodes.invite(node, token, *expires),
            Command::InvitePool { pool, token, expires, count } => {
                self.pools.invite(pool, token, *expires, *count);
            }
            Command::RevokePool(pool) => self.pools.revoke(pool),
            Command::Label(node) => self.nodes.label(node)?,
            Command::Revoke(node) => self.nodes.exclude(node, Standing::Revoked)?,
            Command::Retire(node) => self.nodes.exclude(node, Standing::Retired)?,
            Command::IssueToken { token, role, expires } => {
                let (key, role) = (act.signature.as_ref()?.key.clone(), role.parse().ok()?);
                self.tokens
                    .insert(token.clone(), Token { principal: by.to_owned(), key, role, expires: *expires });
            }
            Command::RevokeTokens(principal) => {
                // They stay known, so that nobody can issue them again.
                let tokens = self.tokens.values_mut().filter(|token| token.principal == *principal);
                tokens.for_each(|token| token.expires = Timestamp::MIN);
            }
            Command::Propose(proposal) => self.apply_proposal(by, proposal),
            Command::Search(search) => self.scans.search = Some(search.clone()),
            Command::Amend(_) => self.amendments.push(act.clone()),
            Command::Audit => self.audit = Some(act.id.clone()),
        }
        Some(())
    }
}
