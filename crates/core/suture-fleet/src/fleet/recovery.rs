//! Notices that the database has lost entries, and takes back what the agents have kept of them.
//!
//! Each agent keeps a deposit, which only a server with the fleet's key can have sealed. The newest one counts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::{BadInput, Conflict, Unavailable};
use suture_fleet_api::act::{Act, Command};
use suture_fleet_api::node::{Peer, Position};
use suture_fleet_api::proposal::Proposal;
use suture_fleet_api::record::{Record, RolloutRecord, SERVER};
use suture_fleet_api::recovery::{Deposit, Offer, OfferReceipt, Recovered};
use suture_rollout::{Action, Event, Input, Phase, Plan, Request, Rollout, Signed, Term};

use super::{BundleSource, Fleet};
use crate::gated::GatedRollout;
use crate::gates::PlanFile;
use crate::limits::{check_size, require};
use crate::nodes::Standing;

/// For so long, a new log waits for all agents that may know an earlier one. For the first, it waits without a limit.
const CENSUS: Duration = Duration::from_mins(1);
/// For so long after a loss has shown, pods wait for the rules to come back.
const RETURN: Duration = Duration::from_secs(30);
const AMENDMENTS_MAX: usize = 4096;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Recovery {
    /// The term and the size of the log at the last change of the deposit.
    changed: Option<(Term, u64)>,
    /// The same, before the lost entries. A node that has this deposit knows of no later decision.
    before_loss: Option<(Term, u64)>,
    /// Whether entries were lost, and nobody has acknowledged that.
    is_lost: bool,
    /// The position of the newest deposit that was given back.
    newest: Position,
    /// The bundles of that deposit.
    #[serde(skip)]
    wanted: BTreeSet<String>,
    /// When this leader has last found a loss.
    #[serde(skip)]
    lost_at: Duration,
}

/// The content of a deposit. Later releases read it, so a new field needs a default.
#[derive(Serialize, Deserialize)]
struct Content {
    rules: Vec<KeptRule>,
    revoked: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct KeptRule {
    name: String,
    plan: Plan,
    text: String,
    statements: String,
    /// With its author.
    proposals: Vec<(Proposal, String)>,
    is_stopped: bool,
    held: BTreeMap<String, String>,
    skipped: BTreeSet<String>,
}

fn by_server(reason: &str, request: Request) -> Input {
    Input::Request(Signed { by: SERVER.to_owned(), reason: reason.to_owned(), request })
}

impl Fleet {
    /// Says that entries are lost, until a person acknowledges that.
    pub fn loss(&self) -> Option<&'static str> {
        self.recovery.is_lost.then_some(
            "the server's database has lost entries, and agents give back only the trust root and standing rules; \
             check `suture rollout list`, and then run `suture fleet acknowledge`",
        )
    }

    /// Whether this log is new, and an agent that may know an earlier one has yet to report.
    pub(super) fn may_be_lost(&self) -> bool {
        let has_reported = |host: &String| self.nodes.by_name.get(host).is_some_and(|own| own.last.is_some());
        self.terms.is_first()
            && (self.clock < CENSUS || !self.nodes.by_name.values().any(|own| own.last.is_some()))
            && !(self.knows_cluster() && self.nodes.hosted.keys().all(has_reported))
    }

    /// Whether the agents have had too little time to give back all rules of a lost log.
    pub(super) fn is_recovering(&self) -> bool {
        let lacks = |bundle: &String| self.rollouts.iter().all(|rollout| rollout.bundle() != bundle);
        let is_awaited =
            self.recovery.newest == Position::default() || self.recovery.wanted.iter().any(lacks);
        self.recovery.is_lost && is_awaited && self.clock < self.recovery.lost_at + RETURN
    }

    /// A person whom the lost entries have removed must not act before they are back.
    pub(super) fn check_recovered(&self, command: &Command) -> Result<(), ApiError> {
        require(!matches!(command, Command::Steer { .. } | Command::Amend(_)) || !self.may_be_lost(), || {
            Unavailable.because(
                "the server is new, and waits for the agents of all pods; try again, or check that they run",
            )
        })
    }

    pub(super) fn note_loss(&mut self, node: &str, term: Term) {
        if self.terms.lost.contains(&term) {
            return;
        }
        self.record(Record::EntriesLost(node.to_owned(), term));
        self.recovery.lost_at = self.clock;
        if term.timeline >= self.terms.current.timeline {
            // The database was restored from a backup. Nodes obey only orders above those that they know.
            self.lead(&self.terms.leader.clone(), Term { timeline: term.timeline + 1, ..term });
        }
        (0..self.rollouts.len()).for_each(|rollout| self.pause_after_loss(rollout));
    }

    /// A pause or a rollback may be among the lost entries, unless a deposit shows that it is not.
    pub(super) fn pause_after_loss(&mut self, rollout: usize) {
        if self.rollouts[rollout].recovered_in != Some(self.terms.current.timeline) {
            self.pause(rollout, "the database has lost entries, so repeat the last decisions");
        }
    }

    fn pause(&mut self, rollout: usize, reason: &str) {
        let state = self.rollouts[rollout].state();
        if state.phase().patches_nodes() && !state.is_paused() {
            self.tell(rollout, by_server(reason, Request::Pause));
        }
    }

    pub(super) fn deposit_position(&self) -> Option<Position> {
        self.recovery.changed.map(|(term, size)| self.terms.seal(term, size))
    }

    fn deposit(&self) -> Option<Deposit> {
        let keep = |rollout: &GatedRollout| {
            let (state, plan) = (rollout.state(), rollout.state().plan());
            // The newest proposal of a subject gives the label that a plan asks for.
            let labelling = plan.labels.keys().filter_map(|label| {
                self.proposals.iter().rfind(|known| Proposal::label(&known.proposal.subject) == *label)
            });
            let own = self.proposals.iter().find(|known| known.proposal.bundle() == Some(rollout.bundle()));
            let proposals = own.map_or_else(|| labelling.collect(), |own| vec![own]).into_iter();
            KeptRule {
                name: rollout.name.clone(),
                plan: Plan { after: None, ..plan.clone() },
                text: rollout.plan_text.clone(),
                statements: self.bundles[rollout.bundle()].statements.clone(),
                proposals: proposals.map(|known| (known.proposal.clone(), known.by.clone())).collect(),
                is_stopped: rollout.is_stopped(),
                held: state.held_workloads().map(|(name, text)| (name.clone(), text.clone())).collect(),
                skipped: rollout.skipped.clone(),
            }
        };
        let revoked =
            self.nodes.by_name.iter().filter(|(_, own)| own.is_carrier && own.standing == Standing::Revoked);
        let content = Content {
            rules: self.rollouts.iter().filter(|rollout| rollout.state().is_standing()).map(keep).collect(),
            revoked: revoked.map(|(name, _)| name.clone()).collect(),
        };
        Some(self.terms.seal_deposit(self.deposit_position()?, serde_json::to_string(&content).ok()?))
    }

    /// Takes what a node has kept. The caller has checked the signatures of the amendments.
    pub fn recover(
        &mut self,
        peer: &Peer,
        offer: &Offer,
        source: &mut dyn BundleSource,
    ) -> Result<OfferReceipt, ApiError> {
        self.admit(peer)?;
        let mut missing = Vec::new();
        let deposit = offer.deposit.as_ref().filter(|deposit| self.terms.has_sealed(deposit));
        if let Some(deposit @ &Deposit { position, .. }) = deposit {
            let is_ahead = self.terms.is_beyond_log(position);
            if is_ahead {
                self.note_loss(&peer.node, position.term);
            }
            let counts = is_ahead || self.recovery.before_loss == Some((position.term, position.size));
            if counts && self.recovery.is_lost && position >= self.recovery.newest {
                missing = self.take_deposit(&peer.node, deposit, source)?;
            }
        }
        // Each node checks them again, so they can only add to a trust root what two commanders have signed.
        for act in offer.amendments.iter().filter(|act| check_size("an amendment", act).is_ok()) {
            if !self.amendments.contains(act) && self.amendments.len() < AMENDMENTS_MAX {
                self.record_recovered(&peer.node, Recovered::Amendment(Box::new(Act::clone(act))));
            }
        }
        Ok(OfferReceipt { missing, deposit: self.deposit() })
    }

    /// Refuses the files of a bundle that no deposit has asked for.
    pub fn check_wanted(&mut self, peer: &Peer, bundle: &str) -> Result<(), ApiError> {
        self.admit(peer)?;
        require(self.recovery.is_lost && self.recovery.wanted.contains(bundle), || {
            Conflict.because("the server has not asked for this bundle; offer the deposit again")
        })
    }

    fn record_recovered(&mut self, node: &str, part: Recovered) {
        self.record(Record::Recovered(node.to_owned(), part));
    }

    /// Returns the bundles whose files are needed.
    fn take_deposit(
        &mut self,
        node: &str,
        deposit: &Deposit,
        source: &mut dyn BundleSource,
    ) -> Result<Vec<String>, ApiError> {
        let Content { rules, revoked } = serde_json::from_str(&deposit.content).map_err(|error| {
            BadInput.because(format!("the deposit can't be read: {error}; upgrade the server"))
        })?;
        let is_newer = deposit.position > self.recovery.newest;
        let timeline = Some(self.terms.current.timeline);
        if is_newer {
            self.record_recovered(node, Recovered::Position(deposit.position));
            for name in revoked {
                self.record_recovered(node, Recovered::Revocation(name));
            }
            for rollout in 0..self.rollouts.len() {
                let own = &self.rollouts[rollout];
                if own.recovered_in == timeline && rules.iter().all(|kept| kept.name != own.name) {
                    self.pause(rollout, "a newer deposit lacks it, so it was rolled back or has retired");
                }
            }
        }
        self.recovery.wanted = rules.iter().map(|kept| kept.plan.bundle.clone()).collect();
        self.read_bundles(source);
        let mut missing = Vec::new();
        for kept in rules {
            let known =
                self.bundles.get(&kept.plan.bundle).filter(|_| self.fixes.get(&kept.plan.bundle).is_some());
            missing.extend(
                known
                    .is_none_or(|known| known.statements != kept.statements)
                    .then(|| kept.plan.bundle.clone()),
            );
            let is_due = self
                .find(&kept.name)
                .map_or(true, |at| is_newer || self.rollouts[at].recovered_in != timeline);
            if known.is_some() && is_due {
                self.restore(node, kept);
            }
        }
        Ok(missing)
    }

    /// What people have planned since the loss has precedence.
    fn restore(&mut self, node: &str, kept: KeptRule) -> Option<()> {
        let rollout = match self.find(&kept.name) {
            Ok(at) if self.rollouts[at].bundle() != kept.plan.bundle => return None,
            Ok(at) => at,
            Err(_) => self.create_again(node, &kept)?,
        };
        self.tell(rollout, Input::Restore);
        (self.rollouts[rollout].state().phase() == Phase::Completed).then_some(())?;
        self.record_recovered(node, Recovered::Rule(kept.name, kept.skipped));
        if self.rollouts[rollout].state().paused_by() == Some(SERVER) {
            self.tell(rollout, by_server("a deposit has the last decisions", Request::Resume));
        }
        if kept.is_stopped {
            self.pause(rollout, "it was stopped before the database lost entries");
        }
        for (workload, text) in kept.held {
            self.tell(rollout, Input::Evidence(workload, Some(text)));
        }
        for name in self.nodes.by_name.keys().cloned().collect::<Vec<_>>() {
            self.label_for_proposals(&name);
        }
        self.enlist_all(rollout);
        for name in self.rollouts[rollout].skipped.clone() {
            self.skip_again(rollout, &name);
        }
        Some(())
    }

    fn create_again(&mut self, node: &str, kept: &KeptRule) -> Option<usize> {
        PlanFile::parse(&kept.text).ok()?;
        Rollout::new(kept.plan.clone(), self.facilities.zones.clone()).ok()?;
        for (proposal, by) in kept.proposals.iter().cloned() {
            if self.proposals.iter().all(|known| known.proposal.name != proposal.name) {
                self.record_recovered(node, Recovered::Proposal(Box::new(proposal), by));
            }
        }
        self.record_recovered(node, Recovered::Plan(kept.text.clone()));
        self.record(Record::Rollout(kept.name.clone(), RolloutRecord::Created(Box::new(kept.plan.clone()))));
        self.tell(self.rollouts.len() - 1, Input::Lead(self.terms.current));
        Some(self.rollouts.len() - 1)
    }

    /// Leaves out a member that an operator had skipped before the loss.
    pub(super) fn skip_again(&mut self, rollout: usize, name: &str) {
        let own = &self.rollouts[rollout];
        if own.skipped.contains(name) && own.state().members().get(name).is_some_and(|member| !member.skipped)
        {
            self.tell(
                rollout,
                by_server("it was skipped before the database lost entries", Request::Skip(name.to_owned())),
            );
        }
    }

    pub(super) fn apply_recovered(&mut self, part: &Recovered) -> Option<()> {
        match part {
            Recovered::Amendment(act) => self.amendments.push(Act::clone(act)),
            Recovered::Position(position) => self.recovery.newest = *position,
            Recovered::Revocation(node) => {
                self.apply_admission(node, "");
                self.nodes.exclude(node, Standing::Revoked)?;
            }
            Recovered::Proposal(proposal, by) => self.apply_proposal(by, proposal),
            Recovered::Plan(text) => self.new_plan = Some(text.clone()),
            Recovered::Rule(name, skipped) => {
                let timeline = self.terms.current.timeline;
                let rollout = self.rollout_mut(name)?;
                // Its gates have no baseline.
                (rollout.recovered_in, rollout.watch.0) = (Some(timeline), Duration::ZERO);
                rollout.skipped.extend(skipped.iter().cloned());
            }
        }
        Some(())
    }

    /// Notes a loss, its acknowledgement, and each record that may change the rules or the deposit.
    pub(super) fn note_recovery(&mut self, record: &Record) {
        let has_changed = match record {
            Record::EntriesLost(_, lost) => {
                // A deposit of a later term would outrank the lost ones.
                let earlier = self.recovery.changed.filter(|(term, _)| term <= lost);
                self.recovery.before_loss = earlier.or(self.recovery.before_loss);
                return self.recovery.is_lost = true;
            }
            Record::Acted { act, .. } => match &act.command {
                Command::Acknowledge => {
                    return (self.recovery.is_lost, self.recovery.before_loss) = (false, None);
                }
                Command::Revoke(node) | Command::Retire(node) => {
                    self.nodes.by_name.get(node).is_some_and(|own| own.is_carrier)
                }
                command => matches!(command, Command::Amend(_)),
            },
            Record::Recovered(..) => true,
            Record::Uploaded { bundle, .. } => {
                self.rollouts.iter().any(|own| own.bundle() == bundle && own.state().is_standing())
            }
            Record::Rollout(name, RolloutRecord::Event(event)) => {
                let may_change = match event {
                    Event::Raised(_, action, _) => *action != Action::Tell,
                    Event::Accepted(_) | Event::Completed | Event::Released(_) => true,
                    event => matches!(
                        event,
                        Event::RollbackStarted(_) | Event::RollbackFinished | Event::PatchRetired(_)
                    ),
                };
                may_change && self.rollout_mut(name).is_some_and(|own| own.has_stood())
            }
            _ => false,
        };
        if has_changed {
            (self.recovery.changed, self.all_changed) = (Some((self.terms.current, self.terms.size)), true);
        }
    }
}
