//! Proposes a full update for each daemon in which the live patches leave something open.

use std::collections::BTreeSet;

use suture_fleet_api::instance::is_instance;
use suture_fleet_api::proposal::{Proposal, Readiness};
use suture_fleet_api::scan::ScanVerdict;
use suture_fleet_api::software::{LoadedFile, Service, SoftwareView};
use suture_fleet_api::view::{FleetView, RolloutState};
use suture_host::Failure;
use suture_host::audit::act::INTERRUPTED;
use suture_host::comparison::build_id;
use suture_identify::Contents;
use suture_proposal::marks;
use suture_proposal::plan::Nodes;
use suture_proposal::restart::{Constraints, ECOSYSTEMS, Planner, daemon};
use suture_proposal::update::{FixStatus, Update};
use suture_transport::OperatorClient;

use super::member::Member;
use super::propose::{IDS_MAX, Needs, Proposed, Terms, rollout};
use crate::patches::make::Maker;
use crate::patches::{reason, rehearse};
use crate::updates::{Remade, look_ahead};

/// The proposals of live patches for a service, the newest first.
fn live<'f>(fleet: &'f FleetView, service: &Service) -> Vec<&'f Proposal> {
    let all =
        fleet.proposals.iter().map(|known| &known.proposal).filter(|proposal| proposal.follows.is_none());
    all.filter(|proposal| service.files.iter().any(|file| proposal.builds.contains(&file.build))).collect()
}

fn planners<'n>(
    needs: &'n Needs,
    service: &'n Service,
    live: &[&Proposal],
    terms: &Terms,
) -> Vec<Planner<'n>> {
    let patched: BTreeSet<_> = live.iter().flat_map(|proposal| &proposal.closed).cloned().collect();
    let is_settled = |_: &LoadedFile, id: &str| {
        patched.contains(id) || live.iter().any(|proposal| proposal.absent.contains(id))
    };
    let mut verdicts = needs.scan.assess(service, &is_settled, jiff::Timestamp::now()).verdicts;
    verdicts.retain(|_, judged| judged.verdict == ScanVerdict::Open);
    let planner = |ecosystem| {
        let own = verdicts.iter().filter(|(_, judged)| judged.finding.component.ecosystem == ecosystem);
        let (advisories, updates, open) =
            (&needs.advisories, &needs.offered, own.map(|(id, _)| (*id).to_owned()).collect());
        Planner {
            service,
            ecosystem,
            advisories,
            updates,
            rebuilds: &needs.rebuilds,
            open,
            patched: patched.clone(),
            leaves_line: terms.sources.new_releases,
            newest: [].into(),
        }
    };
    let is_asked = |id: &String| needs.updates.iter().any(|proposed| proposed.update.holes.contains_key(id));
    ECOSYSTEMS.map(planner).into_iter().filter(|planner| planner.open.iter().any(is_asked)).collect()
}

impl Member<'_> {
    /// Returns the files that the nodes will run after these updates.
    pub(super) fn propose_restarts(
        &self,
        needs: &mut Needs,
        terms: &Terms,
    ) -> Result<Vec<LoadedFile>, Failure> {
        let (fleet, mut restarts, mut files) =
            (self.server.ask(OperatorClient::fleet)?, Vec::<Proposed>::new(), Vec::new());
        // Only the owner of a container replaces its image.
        let covered = needs
            .software
            .services
            .iter()
            .filter(|view| !view.nodes.iter().all(|node| is_instance(node)))
            .map(|view| &view.service);
        for service in
            covered.filter(|service| needs.named.is_empty() || needs.named.contains(&daemon(service)))
        {
            let live = live(&fleet, service);
            for mut planner in planners(needs, service, &live, terms) {
                look_ahead(&mut planner);
                let (update, _) = planner.plan(&Constraints::default());
                if update.targets.is_empty()
                    || restarts.iter().any(|other| other.proposal.subject == update.subject)
                {
                    continue;
                }
                let mut own = Proposed::new(draft(&update, &live, &fleet, terms.again), update, &fleet);
                if own.is_due() {
                    let in_group = Nodes::of(&own.update, &needs.software, &fleet.sources).in_group();
                    match self.prepare_restart(&mut own, &planner, in_group, &needs.software, terms) {
                        Err(failure) if failure.code != INTERRUPTED => {
                            own.proposal.progress = Readiness::Failed(reason(&failure));
                        }
                        new => files.extend(new?),
                    }
                }
                restarts.push(own);
            }
        }
        needs.restarts = restarts;
        Ok(files)
    }

    /// The new files in the full updates that have yet to finish, apart from the bundles in `scanned`.
    pub(super) fn awaited_files(&self, fleet: &FleetView, scanned: &mut BTreeSet<String>) -> Vec<LoadedFile> {
        use RolloutState::{Aborted, Completed, RolledBack};
        let mut files = Vec::new();
        for known in fleet.proposals.iter().filter(|known| known.proposal.follows.is_some()) {
            let (name, bundle) = (&known.proposal.name, known.proposal.bundle());
            let waits = rollout(fleet, name)
                .map_or(known.is_open, |state| !matches!(state, Completed | RolledBack | Aborted));
            if waits && bundle.is_some_and(|bundle| scanned.insert(bundle.to_owned())) {
                match self
                    .server
                    .ask(|client, login| client.proposed(login, name))
                    .and_then(|[bundle, _]| new_files(name, &bundle))
                {
                    Ok(new) => files.extend(new),
                    Err(failure) => self.progress.note(&failure.in_one_line()),
                }
            }
        }
        files
    }

    fn prepare_restart(
        &self,
        own: &mut Proposed,
        planner: &Planner<'_>,
        in_group: bool,
        software: &SoftwareView,
        terms: &Terms,
    ) -> Result<Vec<LoadedFile>, Failure> {
        let (sources, progress) = (&terms.sources, self.progress);
        let maker = Maker {
            sources,
            marks: marks::of(&own.update, in_group),
            local: &[],
            is_reviewed: true,
            progress,
        };
        let Remade { update, made, files, .. } = maker.restart(planner)?;
        if let Some(FixStatus::Open(why)) = made.fates.values().max().filter(|_| made.deltas.is_empty()) {
            return Err(Failure::usage(why));
        }
        // The next scan looks for the subject of the first plan.
        let update = Update { subject: own.proposal.subject.clone(), ..update };
        let bundle = self.bundle((&update, &made), in_group, software, terms)?;
        let (summary, predicate) = rehearse::restart(&bundle, &update, planner.service, sources, progress)?;
        summary.failure().map_or(Ok(()), |why| Err(Failure::refused(why)))?;
        let closed: BTreeSet<_> = made
            .fates
            .keys()
            .filter(|id| made.fates[*id] == FixStatus::Restart)
            .take(IDS_MAX)
            .cloned()
            .collect();
        own.proposal = Proposal {
            title: update.title(),
            vulnerabilities: closed.clone(),
            closed,
            builds: update.builds(),
            progress: self.publish(&own.proposal.name, &bundle, predicate)?,
            is_answered: terms.has_answers(),
            ..own.proposal.clone()
        };
        (own.update, own.fates) = (update, made.fates);
        self.tell(own).map(|()| files)
    }
}

/// The programs and jars that a full update installs.
fn new_files(name: &str, bundle: &[u8]) -> Result<Vec<LoadedFile>, Failure> {
    let bundled = suture_host::bundles::open(name.as_ref(), bundle)?.1.update;
    let mut files = Vec::new();
    for bundled in bundled.iter().filter(|bundled| !bundled.update.packaging.is_packages()) {
        for (file, [_, new]) in bundled.update.files.iter().zip(&bundled.contents) {
            let path = file.name.as_str().replace(&file.old.version, &file.new.version);
            let (components, _, linked) = Contents::of_file(new, &path).into_parts();
            files.push(LoadedFile {
                path,
                build: build_id(new),
                components,
                linked,
                ..LoadedFile::default()
            });
        }
    }
    Ok(files)
}

/// The proposal that the server has for an update, or else a new one with a free name.
fn draft(update: &Update, live: &[&Proposal], fleet: &FleetView, again: bool) -> Proposal {
    let subject = update.subject.clone();
    let earlier: Vec<_> = fleet
        .proposals
        .iter()
        .map(|known| &known.proposal)
        .filter(|known| known.subject == subject)
        .collect();
    match earlier.first() {
        Some(known) if !again => (*known).clone(),
        _ => Proposal {
            name: if earlier.is_empty() {
                subject.clone()
            } else {
                format!("{subject}_{}", earlier.len() + 1)
            },
            subject,
            title: update.title(),
            follows: Some(
                live.iter()
                    .filter(|proposal| proposal.bundle().is_some())
                    .map(|proposal| proposal.name.clone())
                    .collect(),
            ),
            ..Proposal::default()
        },
    }
}
