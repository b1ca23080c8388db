//! Asks the nodes about the vulnerable classes of the last scan, and reads their answers.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::classes::{VulnerableCode, VulnerableJar};

use super::Fleet;
use crate::nodes::Machine;

impl Fleet {
    /// Whether the last scan has classes to ask about.
    pub(super) fn has_classes(&self) -> bool {
        self.scans.last.as_ref().is_some_and(|last| !last.scan.classes.is_empty())
    }

    /// The vulnerable jars in the list of a machine or an instance.
    fn vulnerable_jars(&self, node: &str) -> impl Iterator<Item = (&String, &VulnerableJar)> {
        let services = self
            .software
            .get(node)
            .filter(|_| self.has_classes())
            .into_iter()
            .flat_map(|list| &list.services);
        services
            .flat_map(|service| &service.files)
            .filter_map(|file| self.scans.last.as_ref()?.scan.classes.get_key_value(&file.build))
    }

    /// The question for an agent, which answers for its instances too.
    pub(super) fn asked_classes(&self, host: &str) -> BTreeMap<String, VulnerableJar> {
        let instances = self.nodes.hosted.get(host).into_iter().flatten().map(String::as_str);
        let all: BTreeMap<_, _> =
            instances.chain([host]).flat_map(|node| self.vulnerable_jars(node)).collect();
        all.into_iter().map(|(build, jar)| (build.clone(), jar.clone())).collect()
    }

    /// The keys of the code that a node is known not to have loaded.
    pub(super) fn unloaded_on<'m>(&self, machine: &'m Machine) -> Option<&'m BTreeSet<String>> {
        machine.report(self.clock).filter(|_| machine.cloned.is_none()).map(|report| &report.unloaded)
    }

    /// The same for all nodes with the jar. A silent one may have loaded any class.
    pub(super) fn unloaded(&self) -> BTreeSet<String> {
        let mut jars = BTreeMap::new();
        for (name, machine) in self.nodes.by_name.iter().filter(|(_, machine)| machine.exists()) {
            let answer = self.unloaded_on(machine);
            for (build, jar) in self.vulnerable_jars(name) {
                let keys = jars
                    .entry(build)
                    .or_insert_with(|| jar.values().map(VulnerableCode::key).collect::<Vec<_>>());
                keys.retain(|key| answer.is_some_and(|unloaded| unloaded.contains(key)));
            }
        }
        jars.into_values().flatten().collect()
    }
}
