//! Lists what the nodes measure, so that a plan can be held against it.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::view::{SignalKind, Sources};

use crate::fleet::Fleet;

impl Fleet {
    /// Most nodes of a fleet have the same settings, and share one entry.
    pub(super) fn sources(&self) -> Vec<Sources> {
        let mut alike = BTreeMap::<_, Vec<String>>::new();
        for (name, machine) in self.nodes.by_name.iter().filter(|(_, machine)| machine.exists()) {
            let reports = || machine.last.iter().map(|(_, report)| report);
            let named = reports()
                .flat_map(|report| &report.signals)
                .map(|signal| (signal.as_str(), SignalKind::Unknown));
            let mut signals: BTreeMap<_, _> = named.collect();
            let is_complete = !signals.is_empty();
            // The history also has signals that the settings have lost since.
            for (signal, kind) in self.history.kinds(name) {
                if !is_complete || signals.contains_key(signal) {
                    signals.insert(signal, kind);
                }
            }
            let groups: BTreeSet<_> =
                reports().flat_map(|report| &report.groups).map(|view| &view.group).collect();
            let consensus = reports().map(|report| &report.consensus).find(|stated| !stated.is_empty());
            alike.entry((signals, groups, consensus, is_complete)).or_default().push(name.clone());
        }
        let sources = alike.into_iter().map(|((signals, groups, consensus, is_complete), nodes)| Sources {
            nodes,
            signals: signals.into_iter().map(|(name, kind)| (name.to_owned(), kind)).collect(),
            groups: groups.into_iter().cloned().collect(),
            consensus: consensus.cloned().unwrap_or_default(),
            is_complete,
        });
        sources.collect()
    }
}
