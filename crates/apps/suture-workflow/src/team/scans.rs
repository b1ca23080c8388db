//! Completes a scan with what it means for the fleet's patches, and sends it to the server.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::software::{LoadedFile, Service};
use suture_fleet_api::view::{FleetView, RolloutState};
use suture_host::Failure;
use suture_proposal::bundle::Opened;
use suture_proposal::update::{FixStatus, Step, Update, ported};
use suture_transport::OperatorClient;

use super::member::Member;
use super::propose::{Needs, rollout, standing};
use crate::patches::Sources;
use crate::patches::records::Records;
use crate::scan::{Data, Scanner};

impl Member<'_> {
    /// The value of `Scan::stale`. A bundle whose ports an earlier release has made is listed without a vulnerability.
    pub(super) fn stale_patches(
        &self,
        updates: &[Update],
        fleet: &FleetView,
        sources: &Sources,
    ) -> BTreeMap<String, BTreeSet<String>> {
        let mut all = BTreeMap::<_, BTreeSet<_>>::new();
        for update in updates.iter().filter(|update| update.steps().any(Step::is_ported)) {
            for proposal in standing(fleet).filter(|known| !known.builds.is_disjoint(&update.builds())) {
                let opened = self.opened(&proposal.name).inspect_err(|failure| {
                    let why = failure.in_one_line();
                    self.progress.note(&format!("it is unknown whether {} is stale: {why}", proposal.name));
                });
                let Ok(Opened { record, .. }) = opened else { continue };
                let (bundle, mut ids) =
                    (proposal.bundle().unwrap_or_default(), update.corrected_since(&record.update));
                ids.retain(|id| record.fates.get(id) == Some(&FixStatus::Live));
                if (!ids.is_empty() || record.is_unjudged())
                    && !Records::of_team(update, sources).confirms(bundle)
                {
                    all.entry(bundle.to_owned()).or_default().extend(ids);
                }
            }
        }
        all
    }

    /// Sends the scan, with the files as nodes will report them after each rollout, so that none leaves anything unchecked.
    /// `scanned` has the bundles whose files the scan has already.
    pub(super) fn send_scan(
        &self,
        needs: &mut Needs,
        restarted: Vec<LoadedFile>,
        scanned: &mut BTreeSet<String>,
        sources: &Sources,
    ) -> Result<(), Failure> {
        let fleet = self.server.ask(OperatorClient::fleet)?;
        let mut services = vec![Service { files: restarted, ..Service::default() }];
        let running = || needs.software.services.iter().map(|view| &view.service);
        for proposal in standing(&fleet) {
            let is_complete = rollout(&fleet, &proposal.name) == Some(RolloutState::Completed);
            let will_change = |file: &LoadedFile| {
                proposal.builds.contains(&file.build)
                    && file.components.iter().any(|component| !component.ecosystem.is_package())
                    && (!is_complete || file.raised.is_empty() && file.ported.is_empty())
            };
            let is_needed = running().flat_map(|service| &service.files).any(will_change);
            if is_needed && scanned.insert(proposal.bundle().unwrap_or_default().to_owned()) {
                match self.opened(&proposal.name) {
                    Ok(opened) => services.extend(running().map(|service| Service {
                        files: service.files.iter().filter_map(|file| patched(file, &opened)).collect(),
                        release: service.release.clone(),
                        ..Service::default()
                    })),
                    Err(failure) => self.progress.note(&failure.in_one_line()),
                }
            }
        }
        services.push(Service { files: self.awaited_files(&fleet, scanned), ..Service::default() });
        services.retain(|service| !service.files.is_empty());
        if !services.is_empty() {
            let services: Vec<_> = services.iter().collect();
            let more = Scanner::default().scan(&services, sources, Data::Cached, self.progress).scan;
            needs.scan.files.extend(more.files);
            needs.scan.vulnerabilities.extend(more.vulnerabilities);
            needs.scan.gaps.extend(more.gaps);
        }
        needs.scan.classes = super::classes::unpatched(needs, &fleet, sources);
        self.server.ask(|client, login| client.upload_scan(login, &needs.scan)).map(drop)
    }
}

/// A file as a node reports it with this patch, if the patch changes that report.
fn patched(file: &LoadedFile, Opened { record, facts, .. }: &Opened) -> Option<LoadedFile> {
    facts.iter().find(|facts| facts.old_build_id == file.build)?;
    let raised = record.raised_in(&file.build).iter();
    let raised = raised.filter(|raised| !raised.ecosystem.is_package() && !file.components.contains(raised));
    let raised = Vec::from_iter(raised.cloned().collect::<BTreeSet<_>>());
    let ported = ported(&file.build, [(&record.update, &record.fates)].into_iter());
    (!raised.is_empty() || !ported.is_empty()).then(|| LoadedFile { raised, ported, ..file.clone() })
}
