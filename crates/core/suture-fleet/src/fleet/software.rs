//! Lists what the nodes run, so that an author can build for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use suture_fleet_api::listing::for_each_filter;
use suture_fleet_api::node::NodeReport;
use suture_fleet_api::proposal::{Proposal, plain};
use suture_fleet_api::software::{Linked, Service, ServiceView, SoftwareView};

use super::Fleet;
use crate::nodes::Machine;

impl Fleet {
    /// Moves the list and the filter out of a report. Returns the filter that the node should send next.
    pub(super) fn take_software(&mut self, node: &str, report: &mut NodeReport) -> Option<usize> {
        let listing = report.listing.take();
        if let Some(services) = report.software.take() {
            self.software.insert(node, services, *listing.unwrap_or_default());
            self.changed.extend(self.has_classes().then(|| node.to_owned()));
        }
        if let Some(linked) = report.linked.take() {
            self.software.add_filter(*linked);
        }
        self.software.request_filter(node, self.clock)
    }

    /// Whether a node is known to run nothing of the source package for which a bundle is proposed.
    pub(super) fn is_unconcerned(&self, machine: &Machine, bundle: &str) -> bool {
        let proposal =
            self.proposals.iter().map(|known| &known.proposal).find(|own| own.bundle() == Some(bundle));
        let Some((proposal, list)) = proposal.zip(self.software.get(&machine.node.name)) else {
            return false;
        };
        let is_of_other_package = |build: &String| {
            let mut files =
                list.services.iter().flat_map(|service| &service.files).filter(|file| file.build == *build);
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

    /// Each service once, with its nodes. Only the first file of each key has its filter.
    pub fn software(&self) -> SoftwareView {
        let (mut alike, mut unlisted) = (BTreeMap::new(), Vec::new());
        let mut digests = BTreeMap::new();
        let mut idle = BTreeMap::<String, Vec<String>>::new();
        for (name, machine) in self.nodes.by_name.iter().filter(|(_, machine)| machine.exists()) {
            self.history
                .idle(name)
                .for_each(|signal| idle.entry(signal.to_owned()).or_default().push(name.clone()));
            let Some(list) = self.software.get(name) else {
                unlisted.push(name.clone());
                continue;
            };
            for (index, (service, usage)) in list.services.iter().zip(&list.usage).enumerate() {
                let view = alike.entry((Arc::as_ptr(service), usage)).or_insert_with(|| ServiceView {
                    service: Service { usage: usage.clone(), ..Service::clone(service) },
                    nodes: Vec::new(),
                    images: [].into(),
                });
                view.images.extend(machine.image().map(str::to_owned));
                view.nodes.extend(list.covers(index).then(|| name.clone()));
            }
            for (key, digest) in &list.listing.linked {
                // One node must not hide code that other nodes have found in the same build.
                digests.entry(key).or_insert(Some(digest)).take_if(|first| *first != digest);
            }
            if list.listing.linked.values().any(|digest| self.software.filter(digest).is_none()) {
                unlisted.push(name.clone());
            }
        }
        let mut services: Vec<_> = alike.into_values().collect();
        services.sort_by(|one, other| one.service.cmp(&other.service));
        for_each_filter(services.iter_mut().map(|view| &mut view.service), |key, linked| {
            let agreed = digests.remove(&key).flatten().and_then(|digest| self.software.filter(digest));
            *linked = agreed.cloned().unwrap_or_else(|| Linked::new::<&str>(&linked.os, &linked.arch, &[]));
        });
        SoftwareView { services, unlisted, idle, unloaded: self.unloaded() }
    }
}
