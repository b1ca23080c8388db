//! Keeps the instances: where each runs, whose word counts for it, and when it is forgotten.
//!
//! The cluster says which pods exist. On other machines, the agent names its own instances.

use std::collections::BTreeMap;

use suture_fleet_api::exposure::ProcessGroup;
use suture_fleet_api::instance::{INSTANCES_MAX, Place, Placement};
use suture_fleet_api::node::NodeReport;
use suture_fleet_api::proposal::Proposal;
use suture_fleet_api::record::Record;
use suture_patch::{Fix, Part};
use suture_rollout::{Input, Node};

use super::Fleet;
use crate::limits::{check_name, trim};
use crate::nodes::{Machine, Standing};

/// The kernel cuts the name of a process to so many bytes.
const NAME_BYTES: usize = 15;

/// Whether a group has the name of the program that a part patches.
pub(super) fn runs(group: &ProcessGroup, part: &Part) -> bool {
    let stem = group.name.split('.').next().unwrap_or_default();
    let is_cut = group.name.len() >= NAME_BYTES;
    part.program.as_ref().is_some_and(|program| program == stem || is_cut && program.starts_with(stem))
}

impl Fleet {
    /// Takes the place of an instance. One that keeps its name keeps its orders and its stage, wherever it runs now.
    pub fn place(&mut self, mut placement: Placement) {
        let name = placement.node.name.clone();
        let (known, labels) = (self.nodes.by_name.get(&name), &mut placement.node.labels);
        // Only the server gives the labels of proposals.
        for label in self.proposals.iter().map(|known| Proposal::label(&known.proposal.subject)) {
            labels.remove(&label);
            labels.extend(
                known.and_then(|known| known.node.labels.get(&label).cloned()).map(|value| (label, value)),
            );
        }
        if known.is_none_or(|known| {
            known.node != placement.node || known.place.as_ref() != Some(&placement.place)
        }) {
            self.record(Record::Placed(placement));
            self.introduce(&name);
        }
    }

    /// Forgets an instance that has ended.
    pub fn end(&mut self, name: &str) {
        if self.place_of(name).is_some() {
            (0..self.rollouts.len()).for_each(|rollout| self.tell(rollout, Input::Forget(name.to_owned())));
            self.record(Record::Ended(name.to_owned()));
        }
    }

    pub(super) fn place_of(&self, name: &str) -> Option<&Place> {
        self.nodes.by_name.get(name)?.place.as_ref()
    }

    /// The name under which its agent knows an instance.
    pub(super) fn local_name<'n>(&self, name: &'n str) -> &'n str {
        let is_pod = self.place_of(name).is_some_and(|place| !place.pod.is_empty());
        name.split_once('/').filter(|_| !is_pod).map_or(name, |(_, service)| service)
    }

    /// Whether a bundle may be meant for a node.
    pub(super) fn is_for(&self, bundle: &str, machine: &Machine) -> bool {
        let has = |part: &Part| {
            let mut groups = machine.last_groups();
            groups.any(|group| {
                runs(group, part) || group.builds.iter().any(|build| [&part.old, &part.new].contains(&build))
            })
        };
        let fits = |fix: &Fix| (fix.method.is_live() || machine.place.is_none()) && fix.parts.iter().any(has);
        !machine.is_found() || self.fixes.get(bundle).is_some_and(fits)
    }

    /// Ends those that the agent of a machine has named, and that `is_gone` chooses by that name.
    pub(super) fn end_instances_of(&mut self, host: &str, is_gone: &dyn Fn(&str) -> bool) {
        let hosted = self.nodes.hosted.get(host).into_iter().flatten();
        let gone = hosted.filter(|name| self.local_name(name) != *name && is_gone(self.local_name(name)));
        for name in gone.cloned().collect::<Vec<_>>() {
            self.end(&name);
        }
    }

    /// Returns their part of the receipt.
    pub(super) fn take_instances(
        &mut self,
        host: &str,
        reports: BTreeMap<String, Option<NodeReport>>,
    ) -> BTreeMap<String, Option<usize>> {
        let (is_carrier, mut listed) = (self.nodes.by_name[host].is_carrier, BTreeMap::new());
        self.end_instances_of(host, &|name| !reports.contains_key(name));
        for (local, report) in reports.into_iter().take(INSTANCES_MAX) {
            let name = if is_carrier { local.clone() } else { format!("{host}/{local}") };
            if !is_carrier && check_name("a name", &local).is_ok() {
                let node = Node { name: name.clone(), ..self.nodes.by_name[host].node.clone() };
                self.place(Placement { node, place: Place { host: host.to_owned(), ..Place::default() } });
            }
            let Some(place) = self.place_of(&name).filter(|place| place.host == host) else { continue };
            let is_current =
                |report: &NodeReport| report.incarnation.as_ref().map_or("", |run| &run.pod) == place.pod;
            let Some(mut report) = report.filter(is_current) else { continue };
            report.instances = None;
            trim(&mut report);
            let wanted = self.take_software(&name, &mut report);
            listed.extend(self.software.get(&name).map(|_| (local, wanted)));

            self.take_state(&name, report);
        }
        listed
    }

    pub(super) fn apply_placement(&mut self, Placement { node, place }: &Placement) {
        if self.place_of(&node.name) != Some(place) {
            // What the last pod of this name has reported says nothing about this one.
            self.apply_end(&node.name);
        }
        let machine = self.nodes.by_name.entry(node.name.clone()).or_default();
        (machine.node, machine.place, machine.has_joined) = (node.clone(), Some(place.clone()), true);
        // No certificate has its name.
        machine.standing = Standing::Enrolled(String::new());
        self.nodes.hosted.entry(place.host.clone()).or_default().insert(node.name.clone());
        self.changed.insert(place.host.clone());
    }

    pub(super) fn apply_end(&mut self, name: &str) -> Option<()> {
        self.history.forget(name);
        self.software.remove(name);
        self.changed.remove(name);
        let host = self.nodes.by_name.remove(name)?.place.map_or_else(|| name.to_owned(), |place| place.host);
        if self.nodes.hosted.get_mut(&host).is_some_and(|all| all.remove(name) && all.is_empty()) {
            self.nodes.hosted.remove(&host);
        }
        self.changed.insert(host);
        Some(())
    }
}
