//! Judges the processes of all nodes by the last scan. Equal processes are judged once.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

use suture_fleet_api::exposure::{ProcessGroup, Protection};
use suture_fleet_api::proposal::ProposalSummary;
use suture_fleet_api::scan::{Judged, Scan, ScanVerdict};
use suture_fleet_api::software::{Gap, LoadedFile, Service};
use suture_rollout::Member;

use super::bundles::Vulnerability;
use super::gaps::Gaps;
use crate::fleet::Fleet;
use crate::gated::GatedRollout;
use crate::nodes::Machine;

const NOT_IN_BUILD: &str = "its fix changes no code of this build";

/// Processes with the same services, builds and patches, on any number of nodes.
pub(super) struct Class<'a> {
    pub(super) members: Vec<(&'a Machine, &'a ProcessGroup)>,
    /// The number of processes.
    pub(super) count: u32,
    /// Whether their nodes' settings cover them.
    pub(super) is_covered: bool,
    /// Whether their nodes report.
    pub(super) is_fresh: bool,
    /// Whether the scan has checked all of their code.
    pub(super) is_checked: bool,
    services: Vec<&'a Service>,
    /// The bundles whose patches their nodes have applied on order.
    applied: Vec<&'a str>,
}

/// The verdict on one vulnerability in one class.
pub(super) struct Verdict<'a> {
    pub(super) judged: Judged<'a>,
    pub(super) service: &'a Service,
    /// How a patched class has the fix.
    pub(super) protection: Protection,
    /// Whether it is open only in classes that their JVMs have not loaded.
    pub(super) is_not_loaded: bool,
}

/// All verdicts of a fleet.
#[derive(Default)]
pub(super) struct Verdicts<'a> {
    pub(super) classes: Vec<Class<'a>>,
    /// By the id of the vulnerability, and the index of the class.
    pub(super) by_id: BTreeMap<&'a str, BTreeMap<usize, Verdict<'a>>>,
    pub(super) gaps: Gaps<'a>,
    /// The nodes whose lists of software can't be relied on.
    doubtful: Vec<&'a Machine>,
    indexes: BTreeMap<*const ProcessGroup, usize>,
    /// The proposals for each build, the newest first.
    proposals: BTreeMap<&'a str, Vec<&'a ProposalSummary>>,
}

impl<'a> Verdicts<'a> {
    pub(super) fn of(fleet: &'a Fleet, scan: &'a Scan, bundled: &[Vulnerability<'_>]) -> Self {
        let mut all = Self::default();
        for known in fleet.proposals.iter().rev().filter(|known| known.proposal.follows.is_none()) {
            for build in &known.proposal.builds {
                all.proposals.entry(build).or_default().push(known);
            }
        }
        all.classify(fleet);
        let bundled = bundled.iter().map(|known| (known.id, known)).collect();
        (0..all.classes.len()).for_each(|class| all.judge(fleet, scan, &bundled, class));
        if all.classes.iter().all(|class| class.services.is_empty()) {
            scan.gaps.iter().for_each(|gap| all.gaps.add([gap], None, []));
        }
        all
    }

    /// The index of the class of a group in a node's last report.
    pub(super) fn class_of(&self, group: &ProcessGroup) -> Option<usize> {
        self.indexes.get(&ptr::from_ref(group)).copied()
    }

    /// The nodes about which proposed bundles may know more than the scan, and one node of each class.
    pub(super) fn unsettled(&self, known: &'a Vulnerability<'a>) -> Vec<&'a Machine> {
        let mut machines = self.doubtful.clone();
        for (index, class) in self.classes.iter().enumerate() {
            let is_settled = self.by_id.get(known.id).is_some_and(|classes| classes.contains_key(&index))
                || class.is_checked
                    && known.of_group(class.members[0].1).is_none_or(|row| row.state.is_open());
            machines.extend(
                class
                    .members
                    .iter()
                    .take(if is_settled { 1 } else { usize::MAX })
                    .map(|(machine, _)| machine),
            );
        }
        machines.sort_by_key(|machine| &machine.node.name);
        machines.dedup_by(|one, other| ptr::eq(*one, *other));
        machines
    }

    /// The newest proposal for a vulnerability in a build.
    pub(super) fn proposal(&self, build: &str, id: &str) -> Option<&'a ProposalSummary> {
        self.proposals.get(build)?.iter().copied().find(|known| known.proposal.covers(build, id))
    }

    fn classify(&mut self, fleet: &'a Fleet) {
        let mut known = BTreeMap::new();
        for (node, machine) in fleet.nodes.by_name.iter().filter(|(_, machine)| machine.exists()) {
            let problem = node_problem(fleet, machine);
            if let Some((reason, remedy)) = problem {
                self.doubtful.push(machine);
                self.gaps.add([&Gap::new(node, reason, remedy)], None, []);
            }
            let Some(list) = fleet.software.get(node) else { continue };
            list.listing.gaps.iter().for_each(|gap| self.gaps.add([gap], None, [node.as_str()]));
            let is_fresh = machine.report(fleet.clock).is_some() && machine.cloned.is_none();
            let rollouts = fleet
                .rollouts
                .iter()
                .filter(|rollout| rollout.state().members().get(node).is_some_and(Member::is_patched));
            let applied: Vec<_> = rollouts.map(GatedRollout::bundle).collect();
            let covered = machine.last_groups().map(|group| (group, list.services_of(group), true));
            let others =
                list.listing.instances.iter().filter(|instance| !instance.is_covered).map(|instance| {
                    (
                        &instance.processes,
                        Vec::from_iter(list.services.get(instance.service).map(|shared| &**shared)),
                        false,
                    )
                });
            for (group, mut services, is_covered) in covered.chain(others) {
                let is_checked = problem.is_none() && !services.is_empty();
                if services.is_empty() {
                    services = list.services_within(group);
                }
                if !is_checked && problem.is_none() {
                    let remedy = "wait a moment, or run `suture agent status` there";
                    let gap = Gap::new(&group.name, "the node has not listed its software", remedy);
                    self.gaps.add([&gap], None, [node.as_str()]);
                }
                let shared: Vec<_> = services.iter().copied().map(ptr::from_ref).collect();
                let key = (
                    shared,
                    [is_covered, is_fresh, is_checked],
                    applied.clone(),
                    &group.name,
                    &group.fixes,
                    &group.builds,
                    machine.image(),
                    fleet.unloaded_on(machine),
                );
                let index = *known.entry(key).or_insert_with(|| {
                    self.classes.push(Class {
                        members: Vec::new(),
                        count: 0,
                        is_covered,
                        is_fresh,
                        is_checked,
                        services,
                        applied: applied.clone(),
                    });
                    self.classes.len() - 1
                });
                let class = &mut self.classes[index];
                class.members.push((machine, group));
                class.count = class.count.saturating_add(group.count);
                self.indexes.insert(group, index);
            }
        }
    }

    fn judge(
        &mut self,
        fleet: &Fleet,
        scan: &'a Scan,
        bundled: &BTreeMap<&str, &Vulnerability<'_>>,
        index: usize,
    ) {
        let (machine, group) = self.classes[index].members[0];
        let unloaded = fleet.unloaded_on(machine).filter(|keys| !keys.is_empty());
        let fixes = self.classes[index].applied.iter().filter_map(|bundle| fleet.fixes.get(bundle));
        let applied: Vec<_> = fixes.flat_map(|fix| &fix.parts).collect();
        for service in self.classes[index].services.clone() {
            let protected = RefCell::new(BTreeMap::new());
            let is_safe = |file: &LoadedFile, id: &str| {
                let protection =
                    bundled.get(id).and_then(|known| known.protection(group, &file.build, &applied));
                protected.borrow_mut().extend(protection.map(|state| (id.to_owned(), state)));
                protection.is_some() || self.is_absent(fleet, &file.build, id)
            };
            let assessment = scan.assess(service, &is_safe, fleet.now);
            let is_idle = |build: &str, id: &str| {
                let code = scan.classes.get(build).and_then(|jar| jar.get(id));
                unloaded.zip(code).is_some_and(|(keys, code)| keys.contains(&code.key()))
            };
            let is_idle_in_all = |(id, judged): &(&&str, &Judged<'_>)| {
                is_idle(&judged.file.build, id)
                    && scan
                        .open_jars(service, id, &is_safe)
                        .is_some_and(|all| all.iter().all(|build| is_idle(build, id)))
            };
            let idle: BTreeSet<_> =
                assessment.verdicts.iter().filter(is_idle_in_all).map(|(id, _)| *id).collect();
            for (id, mut judged) in assessment.verdicts {
                let protection = scan.names(id).find_map(|name| protected.borrow().get(name).copied());
                if judged.verdict == ScanVerdict::Patched && protection.is_none() {
                    judged.verdict = ScanVerdict::NotAffected(NOT_IN_BUILD.to_owned());
                }
                let is_not_loaded = judged.verdict == ScanVerdict::Open && idle.contains(id);
                let classes = self.by_id.entry(id).or_default();
                let is_worse = |known: &Verdict<'_>| {
                    (&judged.verdict, is_not_loaded) < (&known.judged.verdict, known.is_not_loaded)
                };
                if classes.get(&index).is_none_or(is_worse) {
                    let protection = protection.unwrap_or_default();
                    classes.insert(index, Verdict { judged, service, protection, is_not_loaded });
                }
            }
            let class = &mut self.classes[index];
            class.is_checked &= assessment.gaps.values().all(Option::is_some);
            let mut alike = BTreeMap::<_, BTreeSet<_>>::new();
            for (gap, acceptance) in &assessment.gaps {
                alike
                    .entry((&gap.reason, &gap.remedy, *acceptance, scan.gaps.contains(gap)))
                    .or_default()
                    .insert(gap);
            }
            for ((.., acceptance, is_general), gaps) in alike {
                let members = class.members.iter().take_while(|_| !is_general);
                self.gaps.add(gaps, acceptance, members.map(|(machine, _)| machine.node.name.as_str()));
            }
        }
    }

    /// Whether a builder has compiled the fix of a vulnerability, and found that it doesn't change a build.
    fn is_absent(&self, fleet: &Fleet, build: &str, id: &str) -> bool {
        self.proposal(build, id).is_some_and(|ProposalSummary { proposal, .. }| {
            let fix = proposal.bundle().and_then(|bundle| fleet.fixes.get(bundle));
            let has_no_delta = fix.is_some_and(|fix| fix.parts.iter().all(|part| part.old != build));
            proposal.absent.contains(id) || proposal.closed.contains(id) && has_no_delta
        })
    }
}

/// The reason why a node's list of software can't be relied on, and the remedy.
pub(super) fn node_problem(fleet: &Fleet, machine: &Machine) -> Option<(&'static str, &'static str)> {
    Some(match machine.report(fleet.clock) {
        _ if machine.cloned.is_some() => {
            ("several machines report as this node", "`suture fleet nodes` has the remedy")
        }
        None => machine.silence(),
        Some(report) if !report.lists_software => (
            "the agent doesn't list all of its software",
            "upgrade an agent of an earlier release, and set `list_software = true`",
        ),
        Some(_) if fleet.software.get(&machine.node.name).is_none() => {
            ("the node has not listed its software", "wait a moment, or run `suture agent status` there")
        }
        Some(_) => return None,
    })
}
