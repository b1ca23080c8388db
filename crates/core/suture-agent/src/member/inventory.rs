//! Says for each process of the node which builds it runs, and which fixes.

use std::collections::BTreeMap;

use suture_fleet_api::exposure::{Finding, ProcessGroup, Protection};

use super::Member;
use super::assignment::Phase;
use super::view::{View, short};
use crate::catalog::Process;
use crate::machine::Agent;

/// A process that the settings cover, whether or not a bundle is for its builds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inspected {
    /// The process. It has no builds if it can't be examined.
    pub process: Process,
    /// What its code tells about bundles that are for other builds of its program or libraries, by digest.
    pub findings: BTreeMap<String, Finding>,
}

impl<'a> View<'a> {
    /// The processes that run a build of the program which the bundle doesn't name.
    pub(super) fn other_builds(self) -> impl Iterator<Item = (&'a Process, &'a Finding)> {
        self.member.inventory.iter().filter_map(move |Inspected { process, findings }| {
            let bundle = self.bundle().filter(|bundle| !bundle.is_fixed_in(process))?;
            self.agent.settings.as_ref()?.rule(bundle, process)?;
            // The agent has seen an `exec` that the inventory has yet to see.
            let known = self.agent.processes.get(&process.pid).map(|known| &known.process);
            let is_current =
                known.is_none_or(|known| known.builds.iter().all(|own| process.builds.contains(own)));
            Some((process, findings.get(&bundle.digest).filter(|_| is_current)?))
        })
    }

    /// Names a process that runs another build, which isn't known to have the fix.
    pub(super) fn other_build(self) -> Option<String> {
        let open = self.other_builds().filter(|(_, finding)| finding.state.is_open());
        let (process, finding) = open.min_by_key(|(_, finding)| finding.state)?;
        let why = finding.why.as_deref().unwrap_or("it runs another build");
        Some(short(&format!("{} ({}): {why}", process.name, process.pid)))
    }

    /// Whether the program runs, and only in builds that have the fix.
    pub(super) fn is_fixed(self) -> bool {
        // A node that has got an update by its rollout stays a part of that.
        let had_it = self.assigned.is_update()
            && self.assigned.phase == Phase::Idle
            && self.unprotected().next().is_none();
        self.processes() > 0 && (had_it || self.concerned().next().is_none()) && self.other_build().is_none()
    }

    /// What is known about the bundle in each process, by pid. A process may come twice, for two modules.
    fn findings(self) -> impl Iterator<Item = (i32, Finding)> {
        let named = self.concerned().chain(self.fixed()).filter_map(move |(bundle, known)| {
            let process = &known.process;
            let is_on = self.agent.protects(bundle, process) && self.is_in_effect();
            let why = process.why_exposed(bundle).filter(|_| is_on).map(|why| short(&why));
            let state = match () {
                () if bundle.is_fixed_in(process) || bundle.method.is_update() && bundle.runs_in(process) => {
                    Protection::Fixed
                }
                () if is_on && why.is_none() => Protection::Patched,
                () => Protection::Exposed,
            };
            Some((process.pid, Finding { state, build: bundle.build_in(process)?.to_owned(), why }))
        });
        named.chain(self.other_builds().map(|(process, finding)| (process.pid, finding.clone())))
    }

    /// A patch with an activation runs the old rule until its point.
    fn is_in_effect(self) -> bool {
        self.assigned.arming.activation().is_none() || self.assigned.arming.is_active
    }
}

impl Member {
    /// The processes of the node, with equal ones together.
    pub fn processes(&self, agent: &Agent) -> Vec<ProcessGroup> {
        let inspected = self.inventory.iter().map(|own| &own.process);
        let tracked = agent.own_processes().into_iter().map(|pid| &agent.processes[&pid].process);
        let mut all: BTreeMap<i32, (&Process, BTreeMap<String, Finding>)> =
            inspected.chain(tracked).map(|process| (process.pid, (process, BTreeMap::new()))).collect();
        for view in self.views(agent) {
            for (pid, finding) in view.findings() {
                let Some((_, fixes)) = all.get_mut(&pid) else { continue };
                let worst =
                    fixes.entry(view.assigned.files.bundle.clone()).or_insert_with(|| finding.clone());
                *worst = finding.min(worst.clone());
            }
        }
        let mut pids = BTreeMap::<_, Vec<i32>>::new();
        for (pid, (process, fixes)) in all {
            pids.entry((&process.name, &process.builds, fixes)).or_default().push(pid);
        }
        let group = |((name, builds, fixes), pids): ((&String, &Vec<String>, _), Vec<i32>)| ProcessGroup {
            name: name.clone(),
            count: u32::try_from(pids.len()).unwrap_or(u32::MAX),
            pids: pids.into_iter().take(ProcessGroup::PIDS_MAX).collect(),
            builds: builds.clone(),
            fixes,
        };
        let mut groups = pids.into_iter().map(group).collect();
        ProcessGroup::limit(&mut groups);
        groups
    }
}
