//! Tells the server which vulnerable classes no JVM has loaded, and raises an alarm when one of those loads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use suture_fleet_api::classes::VulnerableCode;
use suture_fleet_api::exposure::ProcessGroup;
use suture_host::software::classes::Classes;

use super::{Link, Unit};
use crate::observe::exec_stamp;
use crate::unloaded::{alarm, finding, paced};

/// A process, with its [`exec_stamp`].
type Process = (i32, Vec<u8>);

/// The classes of each JVM whose startup is over.
#[derive(Default)]
struct Jvms {
    /// How many classes each had at the last look, unless it had as many at the look before.
    starting: BTreeMap<Process, Option<usize>>,
    started: BTreeMap<i32, Classes>,
}

impl Jvms {
    fn look(&mut self, pids: BTreeSet<i32>) {
        let earlier = std::mem::take(self).starting;
        for (pid, classes) in pids.into_iter().filter_map(|pid| Some((pid, Classes::of(pid)?))) {
            let (process, count) = ((pid, exec_stamp(pid)), classes.count());
            let is_started = earlier.get(&process).is_some_and(|last| last.is_none_or(|last| last == count));
            self.starting.insert(process, (!is_started).then_some(count));
            self.started.extend(is_started.then_some((pid, classes)));
        }
    }

    /// The processes with the jar, each with those classes of the code that it has loaded, if that is known.
    fn loaded<'a>(
        &'a self,
        groups: &'a [ProcessGroup],
        code: &'a VulnerableCode,
    ) -> Vec<Option<(&'a String, i32, Vec<&'a String>)>> {
        let of_group = |group: &'a ProcessGroup| {
            let of_process = |pid: &i32| Some((&group.name, *pid, self.started.get(pid)?.loaded(code)?));
            let unlisted = (group.count as usize > group.pids.len()).then_some(None);
            group.pids.iter().map(of_process).chain(unlisted)
        };
        groups.iter().filter(|group| group.builds.contains(&code.build)).flat_map(of_group).collect()
    }
}

/// The covered processes, and the other daemons.
fn groups(unit: &Unit) -> Vec<ProcessGroup> {
    let instances = unit.software.iter().flat_map(|list| &list.listing.instances);
    let others = instances.filter(|instance| !instance.is_covered).map(|instance| &instance.processes);
    unit.outbox.processes.iter().chain(others).cloned().collect()
}

pub(super) fn keep(link: &Link) {
    // The names of the units, each with the key of some code that was reported as not loaded.
    // They outlast a new server, which asks nothing until it has the node's list.
    let mut told = BTreeSet::<(String, String)>::new();
    let (mut jvms, mut asked) = (Jvms::default(), BTreeMap::new());
    paced(|| {
        let shared =
            link.wait(Duration::from_hours(1), |shared| !shared.classes.is_empty() || !asked.is_empty());
        let units: Vec<_> = shared.units.iter().map(|(name, unit)| (name.clone(), groups(unit))).collect();
        asked.clone_from(&shared.classes);
        told.retain(|(name, _)| shared.units.contains_key(name));
        drop(shared);
        let all = units.iter().flat_map(|(_, groups)| groups);
        let concerned = all.filter(|group| group.builds.iter().any(|build| asked.contains_key(build)));
        jvms.look(concerned.flat_map(|group| group.pids.clone()).collect());
        let mut alarms = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (name, groups) in &units {
            let mut unloaded = BTreeSet::new();
            for (id, code) in asked.values().flatten() {
                let found = jvms.loaded(groups, code);
                if found.is_empty() {
                    continue;
                }
                let key = (name.clone(), code.key());
                if found.iter().all(|own| own.as_ref().is_some_and(|(.., classes)| classes.is_empty())) {
                    unloaded.insert(key.1.clone());
                } else if !told.contains(&key) {
                    continue;
                }
                told.insert(key);
                for (daemon, pid, classes) in found.into_iter().flatten() {
                    alarms
                        .entry((&**daemon, pid))
                        .or_default()
                        .extend(classes.first().map(|class| (id, *class)));
                }
            }
            link.change(|shared| {
                if let Some(unit) = shared.units.get_mut(name).filter(|unit| unit.unloaded != unloaded) {
                    (unit.unloaded, shared.is_report_due) = (unloaded, true);
                }
            });
        }
        let findings =
            alarms.iter().filter_map(|(process, loaded)| finding(*process, loaded, "suture exposure"));
        link.problem("alarm", alarm(&findings.collect::<Vec<_>>()));
        true
    });
}
