//! `suture propose`: builds an update for each build of the fleet, rehearses it, signs it and uploads it.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use suture_fleet_api::act::Command;
use suture_fleet_api::exposure::ExposureView;
use suture_fleet_api::proposal::{Proposal, Readiness};
use suture_fleet_api::scan::{Scan, ScanVerdict};
use suture_fleet_api::software::{Component, Ecosystem, Gap, LoadedFile, Service, SoftwareView};
use suture_fleet_api::view::{FleetView, NodeState, RolloutState};
use suture_host::Failure;
use suture_host::audit::act::INTERRUPTED;
use suture_patch::Class;
use suture_proposal::advisories::Advisories;
use suture_proposal::bundle::Made;
use suture_proposal::plan::{Nodes, Plan};
use suture_proposal::update::{Fate, Fates, Update, ported};
use suture_proposal::{Authorship, marks};
use suture_text::page::listed;
use suture_transport::OperatorClient;
use suture_trust::{Digest, Kind, Role};

use super::member::Member;
use crate::machine::wait;
use crate::patches::make::Maker;
use crate::patches::{Supply, reason, rehearse};
use crate::prerequisites::MissingTools;
use crate::scan::report::Unchecked;
use crate::scan::{Data, Scanned, Scanner, introduced};

/// How long a node that has just joined may take to list its software.
const LISTING: Duration = Duration::from_secs(15);
/// An act must fit into one entry of the log.
pub(super) const IDS_MAX: usize = 400;

/// What the author decides.
#[derive(Debug, Clone)]
pub struct Terms {
    /// Where updates come from.
    pub supply: Supply,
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
    pub fates: Fates,
    /// The programs that its build and its rehearsal need, and this machine lacks.
    #[serde(skip_serializing_if = "MissingTools::is_empty")]
    pub missing_tools: MissingTools,
    /// What the server has been told last.
    #[serde(skip)]
    told: Option<Proposal>,
    /// The versions that its patch brings in, if it was built just now.
    #[serde(skip)]
    raised: Vec<Component>,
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

impl Proposed {
    pub(super) fn new(proposal: Proposal, update: Update, fleet: &FleetView) -> Self {
        let rollout = fleet.rollouts.iter().find(|own| own.name == proposal.name).map(|own| own.state);
        let (fates, missing_tools, told, raised) = Default::default();
        Self { proposal, rollout, update, fates, missing_tools, told, raised }
    }

    /// Whether it has yet to be built.
    pub fn is_due(&self) -> bool {
        matches!(self.proposal.progress, Readiness::Building | Readiness::Failed(_))
    }

    /// Whether a vulnerability has no live patch, also if the proposal was made earlier.
    pub fn leaves_open(&self) -> bool {
        let Proposal { closed, vulnerabilities, .. } = &self.proposal;
        self.is_due()
            || self.fates.values().any(|fate| matches!(fate, Fate::Open(_)))
            || !self.update.introduces.is_empty()
            || self.proposal.bundle().is_some() && !vulnerabilities.is_subset(closed)
    }

    /// Whether the settings of a node cover a process that lacks the update.
    pub(super) fn is_patchable(&self, software: &SoftwareView) -> bool {
        software.services.iter().any(|view| !view.nodes.is_empty() && self.update.concerns(&view.service))
    }

    /// Puts the results of the builds into the proposal. They hold only for the builds that were tried.
    fn record_fates(&mut self) {
        let Proposal { name, progress, is_answered, .. } = self.proposal.clone();
        let mut proposal = Proposal { progress, is_answered, ..draft(name, &self.update) };
        let ids = std::mem::take(&mut proposal.vulnerabilities).into_iter();
        (proposal.absent, proposal.vulnerabilities) =
            ids.partition(|id| self.fates.get(id) == Some(&Fate::NotInProgram));
        let is_closed =
            |id: &&String| proposal.bundle().is_some() && self.fates.get(*id) == Some(&Fate::Live);
        proposal.closed = proposal.vulnerabilities.iter().filter(is_closed).cloned().collect();
        self.proposal = proposal;
    }

    /// A build or a vulnerability that an earlier patch of the update doesn't have takes a proposal with the next name.
    fn of(update: Update, fleet: &FleetView, terms: &Terms) -> Self {
        let (base, builds) = (update.name(), update.builds());
        let rollout = |name: &str| fleet.rollouts.iter().find(|own| own.name == name).map(|own| own.state);
        let is_own = |name: &str| {
            name.strip_prefix(&base).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
        };
        let mut own = fleet.proposals.iter().map(|known| &known.proposal).filter(|own| is_own(&own.name));
        let is_taken = |name: &String| {
            rollout(name).is_some() || own.clone().any(|own| own.name == *name && own.bundle().is_some())
        };
        let name = [base.clone()]
            .into_iter()
            .chain((2..u16::MAX).map(|number| format!("{base}_{number}")))
            .find(|name| !is_taken(name));
        let new = draft(name.unwrap_or_default(), &update);
        let covers = |known: &&Proposal| {
            let has_all = |build: &String| {
                new.vulnerabilities.iter().all(|id| known.covers(build, id) || new.skips(build, id))
            };
            known.builds.is_superset(&builds) && builds.iter().all(has_all)
        };
        let told = own.find(covers).filter(|_| !terms.again).cloned();
        let proposal = told.clone().unwrap_or(new);
        let mut proposed = Self { told, ..Self::new(proposal, update, fleet) };
        if proposed.is_due() {
            proposed.missing_tools = MissingTools::to_propose(&proposed.update, &terms.supply);
        }
        proposed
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
        let is_online = |name: &String| {
            fleet.nodes.iter().any(|own| own.node.name == *name && own.state == NodeState::Online)
        };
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
        let Scanned { scan, mut updates, advisories } =
            scanner.scan(&all, &terms.supply, Data::Refreshed, self.voice);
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
        let updates = updates.into_iter().map(|update| Proposed::of(update, &fleet, terms)).collect();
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
            offered,
            named,
        })
    }

    /// Sends the scan first, so that the server knows all vulnerabilities during the builds.
    pub fn propose(&self, needs: &mut Needs, terms: &Terms) -> Result<(), Failure> {
        self.server.ask(|client, login| client.upload_scan(login, &needs.scan))?;
        for proposed in &mut needs.updates {
            if proposed.is_due() && !proposed.is_patchable(&needs.software) {
                let why = "no node's settings cover the daemon; run `suture join` on its nodes again";
                proposed.proposal.progress = Readiness::Failed(why.to_owned());
            }
            self.tell(proposed)?;
        }
        for own in needs
            .updates
            .iter_mut()
            .filter(|proposed| proposed.is_due() && proposed.is_patchable(&needs.software))
        {
            self.open_case(&own.update);
            own.proposal.progress = match self.prepare(own, &needs.software, terms) {
                Err(failure) if failure.code != INTERRUPTED => Readiness::Failed(reason(&failure)),
                progress => progress?,
            };
            // The proposal of a quicker author stays as it is.
            if own.told.as_ref().is_none_or(|told| told.bundle().is_none()) {
                own.record_fates();
            }
            self.tell(own)?;
        }
        let restarted = self.propose_restarts(needs, terms)?;
        self.scan_patched(needs, restarted, &terms.supply)?;
        needs.exposure = Some(self.server.ask(|client, login| client.exposure(login, None))?);
        Ok(())
    }

    /// Adds the files as nodes will report them with the new patches, so that a rollout leaves nothing unchecked.
    fn scan_patched(
        &self,
        needs: &mut Needs,
        restarted: Vec<LoadedFile>,
        supply: &Supply,
    ) -> Result<(), Failure> {
        let patched = |file: &LoadedFile| {
            let proposals =
                needs.updates.iter().filter(|proposed| proposed.proposal.builds.contains(&file.build));
            let raised: BTreeSet<_> = proposals
                .clone()
                .flat_map(|proposed| &proposed.raised)
                .filter(|raised| raised.ecosystem != Ecosystem::Debian && !file.components.contains(raised))
                .collect();
            let ported = ported(&file.build, proposals.map(|proposed| (&proposed.update, &proposed.fates)));
            (!raised.is_empty() || !ported.is_empty()).then(|| LoadedFile {
                raised: raised.into_iter().cloned().collect(),
                ported,
                ..file.clone()
            })
        };
        let services: Vec<_> = needs
            .software
            .services
            .iter()
            .map(|view| Service {
                files: view.service.files.iter().filter_map(patched).collect(),
                release: view.service.release.clone(),
                ..Service::default()
            })
            .chain([Service { files: restarted, ..Service::default() }])
            .filter(|service| !service.files.is_empty())
            .collect();
        if services.is_empty() {
            return Ok(());
        }
        let more = Scanner::default()
            .scan(&services.iter().collect::<Vec<_>>(), supply, Data::Cached, self.voice)
            .scan;
        needs.scan.files.extend(more.files);
        needs.scan.vulnerabilities.extend(more.vulnerabilities);
        needs.scan.gaps.extend(more.gaps);
        self.server.ask(|client, login| client.upload_scan(login, &needs.scan)).map(drop)
    }

    pub(super) fn tell(&self, own: &mut Proposed) -> Result<(), Failure> {
        if own.told.as_ref() != Some(&own.proposal) {
            match self.server.act(Command::Propose(Box::new(own.proposal.clone())), "") {
                // Another author was quicker.
                Err(failure) if failure.code == "conflict" => self.voice.note(&failure.what),
                told => drop(told?),
            }
            own.told = Some(own.proposal.clone());
        }
        Ok(())
    }

    fn prepare(
        &self,
        own: &mut Proposed,
        software: &SoftwareView,
        terms: &Terms,
    ) -> Result<Readiness, Failure> {
        if let Some(why) = own.missing_tools.obstacle() {
            return Ok(Readiness::Failed(why));
        }
        let (update, supply, voice) = (&own.update, &terms.supply, self.voice);
        let in_group =
            Nodes::of(update, software, &self.server.ask(OperatorClient::fleet)?.sources).in_group();
        let made = Maker { supply, marks: marks::of(update, in_group), local: &[], is_reviewed: true, voice }
            .make(update)?;
        own.fates.clone_from(&made.fates);
        own.raised.clone_from(&made.raised);
        own.update.introduces = introduced(update, &made.raised, supply, voice);
        let update = &own.update;
        if made.deltas.is_empty() {
            let why = made
                .fates
                .into_values()
                .find_map(|fate| if let Fate::Open(why) = fate { Some(why) } else { None });
            return Ok(why.map_or(Readiness::NotNeeded, Readiness::Failed));
        }
        if let Some(strictest) = made.deltas.iter().max_by_key(|own| suture_authorization::class(&own.facts))
        {
            self.classify_case(update, &strictest.bytes);
        }
        require_stageable(&made)?;
        let bundle = self.bundle((update, &made), in_group, software, terms)?;
        let services: Vec<_> = software.services.iter().map(|own| &own.service).collect();
        let rehearsal = rehearse::run(&bundle, (update, &made), &services, supply, voice)?;
        // A quicker author's patch stays, unless this one has something that the reviewer must see.
        let mut waiting = self.proposals()?.into_iter().map(|known| known.proposal);
        let is_same = |known: &Proposal| {
            known.name == own.proposal.name && known.builds.is_superset(&own.proposal.builds)
        };
        if let Some(quicker) =
            waiting.find(is_same).filter(|known| known.bundle().is_some() && !terms.has_answers())
        {
            own.told = Some(quicker.clone());
            own.proposal = quicker;
            return Ok(own.proposal.progress.clone());
        }
        own.proposal.is_answered = terms.has_answers();
        self.publish(&own.proposal.name, &bundle, rehearsal)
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
        made.bundle(update, &terms.supply.accepted, authorship)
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
