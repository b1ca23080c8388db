//! `suture propose`: builds an update for each build of the fleet, rehearses it, signs it and uploads it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use suture_fleet_api::act::Command;
use suture_fleet_api::exposure::ExposureView;
use suture_fleet_api::proposal::{Proposal, ProposalSummary, Readiness};
use suture_fleet_api::scan::{Scan, ScanVerdict};
use suture_fleet_api::software::{Gap, Service, SoftwareView};
use suture_fleet_api::view::{FleetView, NodeState, RolloutState};
use suture_host::Failure;
use suture_patch::Class;
use suture_proposal::Authorship;
use suture_proposal::advisories::Advisories;
use suture_proposal::bundle::{Made, Opened};
use suture_proposal::plan::{Nodes, Plan};
use suture_proposal::restart::Rebuild;
use suture_proposal::update::{FixStatus, FixStatuses, Update};
use suture_text::page::listed;
use suture_transport::OperatorClient;
use suture_trust::{Digest, Kind, Role};

use super::images::fetch_checkouts;
use super::member::Member;
use crate::machine::wait;
use crate::patches::Sources;
use crate::patches::records::Records;
use crate::prerequisites::MissingTools;
use crate::scan::report::Unchecked;
use crate::scan::{Data, Scanned, Scanner};

/// How long a node that has just joined may take to list its software.
const LISTING: Duration = Duration::from_secs(15);
/// An act must fit into one entry of the log.
pub(super) const IDS_MAX: usize = 400;

/// What the author decides.
#[derive(Debug, Clone)]
pub struct Terms {
    /// Where updates come from.
    pub sources: Sources,
    /// How long each stage of the default plan is watched.
    pub soak: Duration,
    /// The text of another plan.
    pub plan: Option<String>,
    /// What could go wrong.
    pub risk: Option<String>,
    /// Whether an update is proposed anew although it has a patch.
    pub again: bool,
}

impl Terms {
    /// Whether the author says more than can be derived.
    pub fn has_answers(&self) -> bool {
        self.risk.is_some() || self.plan.is_some()
    }
}

/// The updates that a fleet lacks.
pub struct Needs {
    /// Each with its proposal.
    pub updates: Vec<Proposed>,
    /// The full updates for what those leave open, once they are built.
    pub restarts: Vec<Proposed>,
    /// What nobody can tell about.
    pub unchecked: Unchecked,
    /// The findings for all that the fleet runs.
    pub scan: Scan,
    /// The open vulnerabilities that no live patch can close, such as those in a script.
    pub unpatchable: BTreeSet<String>,
    /// The verdicts for all processes, once the server has the scan.
    pub exposure: Option<ExposureView>,
    pub(super) software: SoftwareView,
    pub(super) advisories: Advisories,
    pub(super) rebuilds: BTreeMap<String, Rebuild>,
    /// All updates of the scan.
    pub(super) offered: Vec<Update>,
    /// The names of the daemons that were asked for, if any.
    pub(super) named: BTreeSet<String>,
}

/// One update and its proposal.
#[derive(Serialize)]
pub struct Proposed {
    /// What the server is told.
    #[serde(flatten)]
    pub proposal: Proposal,
    /// The state of its rollout, if it has been approved.
    pub rollout: Option<RolloutState>,
    /// The update.
    pub update: Update,
    /// What has become of its vulnerabilities, if it was built just now.
    pub fates: FixStatuses,
    /// The programs that its build and its rehearsal need, and this machine lacks.
    #[serde(skip_serializing_if = "MissingTools::is_empty")]
    pub missing_tools: MissingTools,
    /// What the server has been told last.
    #[serde(skip)]
    pub(super) told: Option<Proposal>,
    /// The proposal that has a patch for it already. That one stays unless the new build is better.
    #[serde(skip)]
    pub(super) earlier: Option<Proposal>,
    /// Whether that patch is stale, so that any other result is better.
    #[serde(skip)]
    pub(super) is_stale: bool,
}

/// The proposal of an update before its builds.
fn draft(name: String, update: &Update) -> Proposal {
    let mut proposal = Proposal {
        name,
        subject: update.subject.clone(),
        title: update.title(),
        vulnerabilities: update.holes.keys().take(IDS_MAX).cloned().collect(),
        ..Proposal::default()
    };
    for build in update.builds() {
        let steps =
            update.targets.iter().filter(|target| target.build == build).flat_map(|target| &target.steps);
        proposal.add_build(&build, |id| steps.clone().any(|step| step.holes.contains(id)));
    }
    proposal
}

pub(super) fn rollout(fleet: &FleetView, name: &str) -> Option<RolloutState> {
    fleet.rollouts.iter().find(|rollout| rollout.name == name).map(|rollout| rollout.state)
}

/// The proposals of live patches that wait for a reviewer, or whose patch is or will be on nodes. The newest is first.
pub(super) fn standing(fleet: &FleetView) -> impl Iterator<Item = &Proposal> {
    use RolloutState::{Aborted, RolledBack, RollingBack};
    let stands = |known: &&ProposalSummary| match rollout(fleet, &known.proposal.name) {
        None => known.is_open,
        Some(state) => !matches!(state, RollingBack | RolledBack | Aborted),
    };
    let all = fleet.proposals.iter().filter(stands).map(|known| &known.proposal);
    all.filter(|proposal| proposal.bundle().is_some() && proposal.follows.is_none())
}

/// Whether a name is that of an update, perhaps with a number.
fn is_named_after(name: &str, update: &Update) -> bool {
    name.strip_prefix(&update.name()).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
}

/// Lists the jars that have one proposal as one update.
fn merged(mut all: Vec<Proposed>) -> Vec<Proposed> {
    let mut result = Vec::new();
    while !all.is_empty() {
        let mut first = all.remove(0);
        let is_same = |other: &mut Proposed| !first.is_due() && other.proposal.name == first.proposal.name;
        let others: Vec<_> = all.extract_if(.., is_same).collect();
        if !others.is_empty() {
            let parts: Vec<_> = [&first].into_iter().chain(&others).map(|part| &part.update).collect();
            first.update = Update::combined(&first.proposal.subject, &parts);
        }
        result.push(first);
    }
    result
}

impl Proposed {
    pub(super) fn new(proposal: Proposal, update: Update, fleet: &FleetView) -> Self {
        let rollout = rollout(fleet, &proposal.name);
        let (fates, missing_tools, told, earlier, is_stale) = Default::default();
        Self { proposal, rollout, update, fates, missing_tools, told, earlier, is_stale }
    }

    /// Whether it has yet to be built.
    pub fn is_due(&self) -> bool {
        matches!(self.proposal.progress, Readiness::Building | Readiness::Failed(_))
    }

    /// Whether a vulnerability has no live patch, also if the proposal was made earlier.
    pub fn leaves_open(&self) -> bool {
        let Proposal { closed, vulnerabilities, .. } = &self.proposal;
        self.is_due()
            || self.fates.values().any(|status| matches!(status, FixStatus::Open(_)))
            || !self.update.introduces.is_empty()
            || self.proposal.bundle().is_some() && !vulnerabilities.is_subset(closed)
    }

    /// Whether the settings of a node cover a process that lacks the update.
    pub(super) fn is_patchable(&self, software: &SoftwareView) -> bool {
        software.services.iter().any(|view| !view.nodes.is_empty() && self.update.concerns(&view.service))
    }

    /// Puts the results of the builds into the proposal. They hold only for the builds that were tried.
    pub(super) fn record_fates(&mut self) {
        let Proposal { name, progress, is_answered, .. } = self.proposal.clone();
        let mut proposal = Proposal { progress, is_answered, ..draft(name, &self.update) };
        let ids = std::mem::take(&mut proposal.vulnerabilities).into_iter();
        (proposal.absent, proposal.vulnerabilities) =
            ids.partition(|id| self.fates.get(id) == Some(&FixStatus::NotInProgram));
        let is_closed =
            |id: &&String| proposal.bundle().is_some() && self.fates.get(*id) == Some(&FixStatus::Live);
        proposal.closed = proposal.vulnerabilities.iter().filter(is_closed).cloned().collect();
        self.proposal = proposal;
    }

    /// A new proposal, with the first name that no patch has.
    pub(super) fn draft(update: Update, fleet: &FleetView) -> Self {
        let is_taken = |name: &String| {
            let has_patch =
                |known: &ProposalSummary| known.proposal.name == *name && known.proposal.bundle().is_some();
            rollout(fleet, name).is_some() || fleet.proposals.iter().any(has_patch)
        };
        let base = update.name();
        let numbered = (2..u16::MAX).map(|number| format!("{base}_{number}"));
        let name = [base.clone()].into_iter().chain(numbered).find(|name| !is_taken(name));
        Self::new(draft(name.unwrap_or_default(), &update), update, fleet)
    }

    /// A build or a vulnerability that an earlier patch of the update doesn't have takes a new proposal.
    fn of(update: Update, fleet: &FleetView, scan: &Scan, terms: &Terms) -> Self {
        let mut proposed = Self::draft(update, fleet);
        let (new, update) = (&proposed.proposal, &proposed.update);
        let covers = |known: &&Proposal| {
            let has_all = |build: &String| {
                new.vulnerabilities.iter().all(|id| known.covers(build, id) || new.skips(build, id))
            };
            let may_have_jar = update.is_of_maven() && known.follows.is_none() && known.bundle().is_some();
            (may_have_jar || is_named_after(&known.name, update))
                && known.builds.is_superset(&new.builds)
                && new.builds.iter().all(has_all)
        };
        if let Some(known) = fleet.proposals.iter().map(|known| &known.proposal).find(covers) {
            let stands = standing(fleet).any(|other| other.name == known.name);
            let records = Records::of_team(update, &terms.sources);
            proposed.is_stale = known.bundle().is_some_and(|bundle| scan.stale.contains_key(bundle));
            if terms.again {
                let has_started =
                    rollout(fleet, &known.name).is_some_and(|state| state != RolloutState::Planned);
                proposed.earlier = (stands && has_started).then(|| known.clone());
            } else if stands && (records.is_outdated() || proposed.is_stale && records.conclusive().is_none())
            {
                proposed.earlier = Some(known.clone());
            } else {
                proposed.keep(known.clone(), fleet);
            }
        }
        if proposed.is_due() {
            proposed.missing_tools = MissingTools::to_propose(&proposed.update, &terms.sources);
        }
        proposed
    }

    /// Takes a proposal that the server has.
    pub(super) fn keep(&mut self, known: Proposal, fleet: &FleetView) {
        (self.rollout, self.told) = (rollout(fleet, &known.name), Some(known.clone()));
        self.proposal = known;
    }
}

impl Member<'_> {
    /// The updates for the daemon, package or vulnerability with this name, or all.
    pub fn needs(&self, word: Option<&str>, terms: &Terms) -> Result<Needs, Failure> {
        self.search(word, terms, &mut Scanner::default())
    }

    pub(super) fn search(
        &self,
        word: Option<&str>,
        terms: &Terms,
        scanner: &mut Scanner,
    ) -> Result<Needs, Failure> {
        let fleet = self.server.ask(OperatorClient::fleet)?;
        let online = fleet.nodes.iter().filter(|own| own.state == NodeState::Online);
        let online: BTreeSet<_> = online.map(|own| &own.node.name).collect();
        let is_online = |name: &String| online.contains(name);
        let ask = || self.server.ask(OperatorClient::software);
        let complete = wait(LISTING, || {
            Some(ask())
                .filter(|own| !own.as_ref().is_ok_and(|own| own.unlisted.iter().any(is_online)))
                .ok_or_else(String::new)
        });
        let software = complete.unwrap_or_else(|_| ask())?;
        let all: Vec<&Service> = software.services.iter().map(|own| &own.service).collect();
        let named: Vec<_> =
            all.iter().copied().filter(|service| word.is_some_and(|word| service.is_called(word))).collect();
        fetch_checkouts(if named.is_empty() { &all } else { &named }, &software, &terms.sources, self);
        let Scanned { mut scan, mut updates, advisories, rebuilds, versions } =
            scanner.scan(&all, &terms.sources, Data::Refreshed, self.progress);
        for found in &versions {
            self.progress.step(&found.to_string());
        }
        let mut unchecked =
            Unchecked::of(&scan, if named.is_empty() { &all } else { &named }.iter().copied());
        for node in &software.unlisted {
            let remedy = "check that its agent and its daemons run, and that it has `list_software = true`";
            unchecked.add(Gap::new(node, "the node lists no software", remedy));
        }
        let mut unpatchable = BTreeSet::new();
        for service in &all {
            for (id, judged) in scan.assess(service, &|_, _| false, jiff::Timestamp::now()).verdicts {
                let is_meant = word.is_none_or(|word| {
                    service.is_called(word)
                        || judged.finding.component.is_called(word)
                        || scan.names(id).any(|name| name.eq_ignore_ascii_case(word))
                });
                let has_update =
                    updates.iter().any(|update| update.holes.contains_key(id) && update.concerns(service));
                if is_meant && judged.verdict == ScanVerdict::Open && !has_update {
                    unpatchable.insert(id.to_owned());
                }
            }
        }
        for update in updates.iter_mut().filter(|update| update.is_of_maven()) {
            let known =
                standing(&fleet).filter(|known| !terms.again && !known.builds.is_disjoint(&update.builds()));
            let earlier: Vec<_> =
                known.flat_map(|known| self.opened(&known.name)).map(|own| own.record).collect();
            super::classes::describe_jvms(update, &software, &earlier, &terms.sources);
        }
        scan.stale = self.stale_patches(&updates, &fleet, &terms.sources);
        let offered = updates.clone();
        updates.retain(|update| {
            word.is_none_or(|word| update.is_called(word) || named.iter().any(|own| update.concerns(own)))
        });
        if let Some(word) = word.filter(|word| {
            updates.is_empty()
                && unpatchable.is_empty()
                && named.is_empty()
                && !all.iter().any(|own| own.has(word))
        }) {
            let daemons = Vec::from_iter(all.iter().map(|own| own.name.clone()).collect::<BTreeSet<_>>());
            let help = if daemons.is_empty() {
                "let the nodes join first".to_owned()
            } else {
                format!("the nodes run {}", listed(&daemons, 12))
            };
            return Err(Failure::usage(format!("no node runs `{word}`, and no waiting update names it"))
                .with_code("not-found")
                .help(help));
        }
        let updates = updates.into_iter().map(|update| Proposed::of(update, &fleet, &scan, terms));
        let updates = merged(updates.collect());
        let named = named.into_iter().map(suture_proposal::restart::daemon).collect();
        Ok(Needs {
            updates,
            restarts: Vec::new(),
            unchecked,
            scan,
            unpatchable,
            exposure: None,
            software,
            advisories,
            rebuilds,
            offered,
            named,
        })
    }

    /// Sends the scan first, so that the server knows all vulnerabilities during the builds.
    pub fn propose(&self, needs: &mut Needs, terms: &Terms) -> Result<(), Failure> {
        let mut scanned = BTreeSet::new();
        self.send_scan(needs, Vec::new(), &mut scanned, &terms.sources)?;
        for proposed in &mut needs.updates {
            if proposed.is_due() && !proposed.is_patchable(&needs.software) {
                let why = "no node's settings cover the daemon; run `suture join` on its nodes again";
                proposed.proposal.progress = Readiness::Failed(why.to_owned());
                self.tell(proposed)?;
            }
        }
        self.propose_due(needs, terms)?;
        let restarted = self.propose_restarts(needs, terms)?;
        if !needs.scan.stale.is_empty() {
            let fleet = self.server.ask(OperatorClient::fleet)?;
            needs.scan.stale = self.stale_patches(&needs.offered, &fleet, &terms.sources);
        }
        self.send_scan(needs, restarted, &mut scanned, &terms.sources)?;
        needs.exposure = Some(self.server.ask(|client, login| client.exposure(login, None))?);
        Ok(())
    }

    /// The bundle of a proposal.
    pub(super) fn opened(&self, name: &str) -> Result<Opened, Failure> {
        let [bundle, _] = self.server.ask(|client, login| client.proposed(login, name))?;
        Opened::read(&bundle)
            .map_err(|why| Failure::refused(format!("the bundle of {name} can't be used")).why(&why))
    }

    pub(super) fn tell(&self, own: &mut Proposed) -> Result<(), Failure> {
        if own.told.as_ref() != Some(&own.proposal) {
            match self.server.act(Command::Propose(Box::new(own.proposal.clone())), "") {
                // Another author was quicker.
                Err(failure) if failure.code == "conflict" => self.progress.note(&failure.what),
                told => drop(told?),
            }
            own.told = Some(own.proposal.clone());
        }
        Ok(())
    }

    pub(super) fn bundle(
        &self,
        (update, made): (&Update, &Made),
        in_group: bool,
        software: &SoftwareView,
        terms: &Terms,
    ) -> Result<Vec<u8>, Failure> {
        // By now, nodes that had just joined have measured their signals.
        let (fleet, present) =
            (self.server.ask(OperatorClient::fleet)?, self.server.ask(OperatorClient::software)?);
        let derived =
            || Plan::derive(&update.subject, terms.soak, &Nodes::of(update, &present, &fleet.sources));
        let plan = terms.plan.as_deref().map_or_else(derived, Plan::read).map_err(Failure::usage)?;
        let unrecognised = &Nodes::of(update, software, &fleet.sources).unrecognised();
        let authorship = Authorship {
            by: &self.name,
            risk: terms.risk.as_deref(),
            in_group,
            unrecognised,
            plan: Some(&plan),
        };
        made.bundle(update, &terms.sources.accepted, authorship)
            .map_err(|why| Failure::unexpected("no bundle can be made").why(&why))
    }

    /// Signs a rehearsed bundle, and uploads it.
    pub(super) fn publish(
        &self,
        name: &str,
        bundle: &[u8],
        rehearsal: serde_json::Value,
    ) -> Result<Readiness, Failure> {
        let subject = (name, Digest::of(bundle));
        let statements = self.sign(subject, Kind::Authored, Some(Role::Author), json!({}))?
            + &self.sign(subject, Kind::Rehearsed, None, rehearsal)?;
        let digest = subject.1.to_string();
        self.server.ask(|client, login| client.upload_bundle(login, bundle))?;
        self.server.ask(|client, login| client.upload_statements(login, &digest, statements.as_bytes()))?;
        Ok(Readiness::Ready(digest))
    }
}

/// Refuses a change of code that is marked as deciding what a group agrees on. No assumption covers that.
pub(super) fn require_stageable(made: &Made) -> Result<(), Failure> {
    let mut all = made.deltas.iter().map(|delta| &delta.facts);
    match all
        .find(|facts| !facts.critical.is_empty() && suture_authorization::class(facts) == Class::Replicated)
    {
        None => Ok(()),
        Some(facts) => {
            Err(Failure::refused(format!("the update changes the consensus code of {}", facts.program))
                .help("judge it yourself with `suture build --critical` and `suture case classify`"))
        }
    }
}
