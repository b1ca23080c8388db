//! Lists what the nodes run, so that an author can build for it.

use std::collections::BTreeMap;

use suture_fleet_api::proposal::{Proposal, plain};
use suture_fleet_api::software::{ServiceView, SoftwareView};

use super::Fleet;
use crate::nodes::Machine;

impl Fleet {
    /// Whether a node is known to run nothing of the source package for which a bundle is proposed.
    pub(super) fn is_unconcerned(&self, machine: &Machine, bundle: &str) -> bool {
        let proposal =
            self.proposals.iter().map(|known| &known.proposal).find(|own| own.bundle() == Some(bundle));
        let Some((proposal, services)) = proposal.zip(self.software.get(&machine.node.name)) else {
            return false;
        };
        let is_of_other_package = |build: &String| {
            let mut files =
                services.iter().flat_map(|service| &service.files).filter(|file| file.build == *build);
            !proposal.builds.contains(build)
                && files.any(|file| file.package().is_some_and(|own| plain(&own.source) != proposal.subject))
        };
        machine.report(self.clock).is_some()
            && machine.cloned.is_none()
            && !machine.node.labels.contains_key(&Proposal::label(&proposal.subject))
            && machine
                .last_groups()
                .all(|group| !group.builds.is_empty() && group.builds.iter().all(is_of_other_package))
    }

    /// Each service once, with its nodes.
    pub fn software(&self) -> SoftwareView {
        let (mut alike, mut unlisted) = (BTreeMap::<_, Vec<String>>::new(), Vec::new());
        let mut idle = BTreeMap::<String, Vec<String>>::new();
        for (name, _) in self.nodes.by_name.iter().filter(|(_, machine)| machine.exists()) {
            self.history
                .idle(name)
                .for_each(|signal| idle.entry(signal.to_owned()).or_default().push(name.clone()));
            match self.software.get(name) {
                Some(services) => {
                    for own in services {
                        alike.entry(own).or_default().push(name.clone());
                    }
                }
                None => unlisted.push(name.clone()),
            }
        }
        let services =
            alike.into_iter().map(|(service, nodes)| ServiceView { service: service.clone(), nodes });
        SoftwareView { services: services.collect(), unlisted, idle }
    }
}
