//! Finds what the bundles on the server say about each process: those that they patch, and those that have their fix.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::exposure::{PatchEvidence, ProcessGroup, Protection};
use suture_fleet_api::node::NodeReport;
use suture_fleet_api::proposal::Proposal;
use suture_patch::{Fix, Part};
use suture_rollout::{Observed, Phase};

use super::advice::Advice;
use crate::fleet::Fleet;
use crate::fleet::instances::runs;
use crate::gated::GatedRollout;
use crate::nodes::{Machine, patch_of};

/// A shorter beginning of a digest could be meant as something else.
const DIGITS_MIN: usize = 8;
const NOT_COMPARED: &str = "no rollout gives the node the bundle, so its build is not compared with it";

/// A vulnerability, and the bundles that close it.
pub(super) struct Vulnerability<'a> {
    pub(super) id: &'a str,
    pub(super) remedies: Vec<Remedy<'a>>,
}

/// One bundle.
#[derive(Clone)]
pub(super) struct Remedy<'a> {
    pub(super) digest: &'a str,
    case: Option<&'a str>,
    proposal: Option<&'a Proposal>,
    is_update: bool,
    /// Whether it only tells where the vulnerability is, because its patch leaves that open.
    leaves_open: bool,
    /// Whether the last scan has another advisory or recipe than it was made from. It then closes nothing.
    is_stale: bool,
    parts: &'a [Part],
    /// The oldest first.
    pub(super) rollouts: Vec<&'a GatedRollout>,
    /// The other bundles that have its fix.
    carriers: Vec<&'a str>,
}

/// The state of some processes, or of a node as a whole.
pub(super) struct Row<'a> {
    pub(super) group: Option<&'a ProcessGroup>,
    pub(super) count: u32,
    pub(super) state: Protection,
    pub(super) build: Option<&'a str>,
    pub(super) why: Option<&'a str>,
    pub(super) remedy: &'a Remedy<'a>,
}

impl<'a> Remedy<'a> {
    /// The newest of its rollouts that is for a node.
    fn rollout(&self, node: &str) -> Option<&'a GatedRollout> {
        let covers = |rollout: &GatedRollout| {
            rollout.state().members().get(node).is_some_and(|member| rollout.state().covers(member))
        };
        self.rollouts.iter().rev().copied().find(|rollout| covers(rollout))
    }

    pub(super) fn knows(&self, build: &str) -> bool {
        self.parts.iter().any(|part| part.old == build || part.new == build)
    }

    fn closes(&self, build: &str, id: &str) -> bool {
        !self.leaves_open && !self.is_stale && self.proposal.is_none_or(|proposal| !proposal.skips(build, id))
    }

    /// Whether one of these patches has exactly its changes of a build.
    fn is_among(&self, applied: &[&Part], build: &str) -> bool {
        self.parts.iter().filter(|part| part.old == build).all(|part| {
            let changes = &part.footprint.changes;
            let is_same = |other: &&Part| {
                other.id == part.id || !changes.is_empty() && other.footprint.changes == *changes
            };
            applied.iter().filter(|other| other.old == build).any(is_same)
        })
    }

    /// What the node itself has found.
    fn reported(&'a self, group: &'a ProcessGroup) -> Option<Row<'a>> {
        let finding = group.fixes.get(self.digest)?;
        let row = self.row(group, finding.state, Some(&finding.build));
        Some(Row { why: row.why.or(finding.why.as_deref()), ..row })
    }

    /// What the builds tell about a bundle that the node doesn't have.
    fn inferred(&'a self, group: &'a ProcessGroup) -> Option<Row<'a>> {
        let named = |build: fn(&Part) -> &String| {
            self.parts.iter().map(build).find(|build| group.builds.contains(build))
        };
        let carried = self.carriers.iter().filter_map(|carrier| group.fixes.get(*carrier));
        let carried = carried.filter(|finding| !finding.state.is_open()).max();
        let (state, build) = match (named(|part| &part.old), carried) {
            (_, Some(finding)) => (finding.state, &finding.build),
            (Some(old), None) => (Protection::Exposed, old),
            (None, None) => (Protection::Fixed, named(|part| &part.new)?),
        };
        Some(self.row(group, state, Some(build)))
    }

    fn row(&'a self, group: &'a ProcessGroup, state: Protection, build: Option<&'a str>) -> Row<'a> {
        let (state, why) = match build.filter(|_| self.leaves_open) {
            Some(build) if self.knows(build) => {
                (Protection::Exposed, Some("it needs a restart, and the server has no full update"))
            }
            Some(_) => (
                Protection::Unknown,
                Some("it runs another build, and the server has no fix to compare that with"),
            ),
            None => (state, None),
        };
        Row { group: Some(group), count: group.count, state, build, why, remedy: self }
    }

    fn unknown(&'a self, why: &'a str) -> Row<'a> {
        Row { group: None, count: 1, state: Protection::Unknown, build: None, why: Some(why), remedy: self }
    }
}

impl<'a> Vulnerability<'a> {
    pub(super) fn is_called(&self, name: &str) -> bool {
        let is = |own: &str| own.eq_ignore_ascii_case(name);
        is(self.id)
            || self.remedies.iter().any(|remedy| {
                remedy.case.is_some_and(is)
                    || remedy.rollouts.iter().any(|rollout| rollout.name == name)
                    || name.len() >= DIGITS_MIN && remedy.digest.get(..name.len()).is_some_and(is)
            })
    }

    /// The newest bundle that closes it in a build, of those that a node gets or else of all.
    pub(super) fn remedy_for(&self, node: &str, build: &str) -> Option<&Remedy<'a>> {
        let closing = self.remedies.iter().filter(|remedy| remedy.closes(build, self.id));
        let is_live =
            |rollout: &GatedRollout| !matches!(rollout.state().phase(), Phase::RolledBack | Phase::Aborted);
        closing.filter(|remedy| remedy.parts.iter().any(|part| part.old == build)).max_by_key(|remedy| {
            (
                remedy.rollout(node).is_some_and(is_live),
                remedy.proposal.is_none_or(|proposal| proposal.follows.is_none()),
                remedy.rollouts.is_empty(),
            )
        })
    }

    /// Whether one build in a group is patched or fixed, by the node's report. The node has confirmed `applied`.
    pub(super) fn protection(
        &self,
        group: &ProcessGroup,
        build: &str,
        applied: &[&Part],
    ) -> Option<Protection> {
        let protection = |remedy: &Remedy<'_>| {
            let row = remedy.reported(group).or_else(|| remedy.inferred(group))?;
            // A patch stands in for another whose dossier names the same ids, but a dossier can't name all kinds.
            let is_in_dossier =
                remedy.proposal.is_none() || ["CVE-", "GHSA-"].iter().any(|kind| self.id.starts_with(kind));
            if row.state == Protection::Patched && !is_in_dossier && !remedy.is_among(applied, build) {
                return None;
            }
            // A node names one build for each bundle, and reports the worst state of all of its parts.
            let is_part = |part: &Part| match row.state {
                Protection::Patched => part.old == build && group.fixes.contains_key(remedy.digest),
                _ => part.new == build,
            };
            let is_about =
                row.build == Some(build) && (remedy.knows(build) || group.fixes.contains_key(remedy.digest));
            (!row.state.is_open() && (is_about || remedy.parts.iter().any(is_part))).then_some(row.state)
        };
        self.remedies.iter().filter(|remedy| remedy.closes(build, self.id)).filter_map(protection).max()
    }

    /// Whether a stale bundle was made for this build.
    pub(super) fn is_stale_in(&self, build: &str) -> bool {
        self.remedies.iter().any(|remedy| remedy.is_stale && remedy.knows(build))
    }

    /// Whether the newest bundle that a patched group reports has an unconfirmed backport, and unknown old state.
    pub(super) fn doubts(&self, fleet: &Fleet, group: &ProcessGroup) -> (bool, bool) {
        let is_on = |remedy: &&Remedy<'_>| {
            group.fixes.get(remedy.digest).is_some_and(|finding| finding.state == Protection::Patched)
        };
        let Some(digest) = self.remedies.iter().rfind(is_on).map(|remedy| remedy.digest) else {
            return (false, false);
        };
        let has_doubt = fleet.fixes.probed(digest).is_some_and(|probed| probed.doubt.is_some());
        fleet.fixes.get(digest).map_or((false, false), |fix| {
            (
                fix.unconfirmed.iter().any(|id| fleet.scans.id_of(id) == self.id),
                fix.has_unknown_state || has_doubt,
            )
        })
    }

    /// The evidence for a group in this state. The newest bundle that the node reports decides.
    pub(super) fn evidence(
        &self,
        fleet: &Fleet,
        group: &ProcessGroup,
        state: Protection,
    ) -> Option<PatchEvidence> {
        let closing = self.remedies.iter().rev().filter(|remedy| !remedy.leaves_open);
        let mut reported = closing
            .filter_map(|remedy| Some((remedy, group.fixes.get(remedy.digest)?)))
            .filter(|(_, finding)| finding.state == state);
        match state {
            // For a build that the bundle names, a node gives a reason only if the patch is on.
            Protection::Exposed => reported
                .any(|(remedy, finding)| finding.why.is_some() && remedy.knows(&finding.build))
                .then_some(PatchEvidence::NotProtected),
            Protection::Patched => {
                Some(PatchEvidence::of_probe(reported.next().is_some_and(|(remedy, _)| {
                    let builds =
                        remedy.parts.iter().map(|part| &part.old).filter(|old| group.builds.contains(old));
                    fleet.fixes.probed(remedy.digest).is_some_and(|probed| probed.covers(builds, self.id))
                })))
            }
            Protection::Unknown | Protection::Fixed => None,
        }
    }

    /// The worst that a bundle says about a group. One that the node doesn't have, such as an attempt
    /// that was taken back, counts only for builds that no bundle of the node is about.
    pub(super) fn of_group(&'a self, group: &'a ProcessGroup) -> Option<Row<'a>> {
        let counts = |row: &Row<'_>| !row.remedy.leaves_open || !self.has_fix_for(group, row.build);
        let reported = || self.remedies.iter().filter_map(|remedy| remedy.reported(group)).filter(counts);
        let others = self.remedies.iter().rev().filter(|remedy| !group.fixes.contains_key(remedy.digest));
        let inferred = others.filter_map(|remedy| remedy.inferred(group)).filter(counts);
        let inferred = inferred.filter(|row| reported().all(|own| own.build != row.build));
        // A process that waits for an update may have its fix as a live patch.
        let is_patched = reported().any(|row| row.state == Protection::Patched);
        reported()
            .chain(inferred)
            .filter(|row| !(is_patched && row.remedy.is_update))
            .min_by_key(|row| row.state)
    }

    /// Whether a bundle that closes it tells about this build of a group.
    fn has_fix_for(&self, group: &ProcessGroup, build: Option<&str>) -> bool {
        self.remedies.iter().filter(|remedy| !remedy.leaves_open).any(|remedy| {
            let compared = group.fixes.get(remedy.digest).map(|finding| finding.build.as_str());
            build.is_some_and(|build| remedy.knows(build) || compared == Some(build))
        })
    }

    /// The names of the processes that are known to run the program, on any node.
    fn names(&'a self, machines: impl Iterator<Item = &'a Machine>) -> BTreeSet<&'a str> {
        let known = machines.flat_map(Machine::last_groups).filter(|group| self.of_group(group).is_some());
        known.map(|group| group.name.as_str()).collect()
    }

    /// Whether a process that nobody has compared with the bundles may run another build of what they patch.
    fn may_concern(&self, machine: &Machine, group: &ProcessGroup, names: &BTreeSet<&str>) -> bool {
        let mut parts = self.remedies.iter().flat_map(|remedy| remedy.parts);
        // Most pods of a cluster have one static program, and load no library.
        let may_load = !machine.is_found() || group.builds.len() != 1;
        names.contains(group.name.as_str())
            || parts.any(|part| part.program.is_none() && may_load || runs(group, part))
    }

    /// Whether a node compares a group with a bundle. One for another program doesn't count.
    fn is_compared(&self, node: &str, group: &ProcessGroup) -> bool {
        let is_for_it = |remedy: &Remedy<'_>| remedy.parts.iter().any(|part| runs(group, part));
        let is_named = self.remedies.iter().any(is_for_it);
        let mut remedies = self.remedies.iter().filter(|remedy| !is_named || is_for_it(remedy));
        remedies.any(|remedy| remedy.rollout(node).and_then(|own| own.assigned(node)).is_some())
    }

    fn of_node(
        &'a self,
        machine: &'a Machine,
        report: Option<&'a NodeReport>,
        names: &BTreeSet<&str>,
        rows: &mut Vec<Row<'a>>,
    ) {
        let node = &machine.node.name;
        let planned = self.remedies.iter().rev().find(|remedy| remedy.rollout(node).is_some());
        // Until a plan says which nodes it is about, each may have the hole.
        let is_unplanned = self.remedies.iter().all(|remedy| remedy.rollouts.is_empty());
        let possible = planned.or(self.remedies.last().filter(|_| is_unplanned || machine.place.is_some()));
        // A rollout that is over takes no new members.
        let mut rollouts = self.remedies.iter().flat_map(|remedy| &remedy.rollouts).map(|own| own.state());
        let is_late =
            rollouts.any(|own| !own.members().contains_key(node) && machine.node.has(&own.plan().labels));
        let suspected = |group| {
            self.remedies.last().filter(|_| {
                (is_unplanned || is_late) && !machine.is_found() || self.may_concern(machine, group, names)
            })
        };
        let Some(report) = report.filter(|_| machine.cloned.is_none()) else {
            let remedy = possible.or_else(|| machine.last_groups().find_map(suspected));
            let why = machine.cloned.as_deref().unwrap_or(machine.silence().0);
            return rows.extend(remedy.map(|remedy| remedy.unknown(why)));
        };
        for group in report.processes.iter().flatten() {
            let unknown = || {
                let (remedy, why) = if group.builds.is_empty() {
                    (possible.or_else(|| suspected(group))?, "the agent can't tell which build runs")
                } else {
                    (suspected(group).filter(|_| !self.is_compared(node, group))?, NOT_COMPARED)
                };
                Some(Row { why: Some(why), ..remedy.row(group, Protection::Unknown, None) })
            };
            rows.extend(self.of_group(group).or_else(unknown));
        }
        if report.processes.is_none() {
            let patches = self.remedies.iter().filter_map(|remedy| {
                let patch =
                    patch_of(report, &remedy.rollout(node)?.name).filter(|patch| patch.processes > 0)?;
                let state = if patch.observed == Observed::On && !remedy.leaves_open {
                    Protection::Patched
                } else {
                    Protection::Exposed
                };
                Some(Row { group: None, count: patch.processes, state, build: None, why: None, remedy })
            });
            rows.extend(patches.min_by_key(|row| row.state));
        }
        if rows.is_empty() && (planned.is_some() || !machine.is_found()) {
            let is_skipped = |remedy: &Remedy<'_>| {
                remedy.rollout(node).is_some_and(|own| own.state().members()[node].skipped)
            };
            let remedy = possible.filter(|remedy| !is_skipped(remedy));
            rows.extend(remedy.map(|remedy| remedy.unknown("no process runs a build that the bundle knows")));
        }
    }
}

impl Fleet {
    pub(super) fn vulnerabilities<'a>(&'a self) -> Vec<Vulnerability<'a>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for (digest, bundle) in &self.bundles {
            let fix = self.fixes.get(digest);
            let others = self.bundles.keys().filter(|other| *other != digest);
            let remedy = Remedy {
                digest,
                case: fix.and_then(|fix| fix.case.as_deref()),
                proposal: self
                    .proposals
                    .iter()
                    .map(|known| &known.proposal)
                    .rfind(|proposal| proposal.bundle() == Some(digest)),
                leaves_open: false,
                is_stale: false,
                is_update: fix.is_some_and(|fix| fix.method.is_update()),
                parts: fix.map_or(&[], |fix| &fix.parts),
                rollouts: self.rollouts.iter().filter(|rollout| rollout.bundle() == digest).collect(),
                carriers: others
                    .filter(|other| self.fixes.carries(other, digest))
                    .map(String::as_str)
                    .collect(),
            };
            // A dossier names only CVE and GHSA ids.
            let closed =
                remedy.proposal.into_iter().flat_map(|proposal| &proposal.closed).map(String::as_str);
            let names = fix.into_iter().flat_map(Fix::vulnerabilities).chain(closed);
            let ids: BTreeSet<_> = names.map(|name| self.scans.id_of(name)).collect();
            // People write anything for a case that they don't have, so the title must be equal too.
            let unnamed = ids.is_empty().then(|| (remedy.case.unwrap_or(digest), bundle.title.as_str()));
            for key in ids.into_iter().map(|id| (id, "")).chain(unnamed) {
                let is_stale = |digest: &str| {
                    let ids = self.scans.last.as_ref().and_then(|last| last.scan.stale.get(digest));
                    ids.is_some_and(|ids| ids.contains(key.0))
                };
                let mut remedy = Remedy { is_stale: is_stale(digest), ..remedy.clone() };
                remedy.carriers.retain(|carrier| !is_stale(carrier));
                all.entry(key).or_default().push(remedy);
            }
            for id in fix.into_iter().flat_map(|fix| &fix.left_open) {
                all.entry((self.scans.id_of(id), "")).or_default().push(Remedy {
                    leaves_open: true,
                    carriers: Vec::new(),
                    ..remedy.clone()
                });
            }
        }
        let vulnerability = |((id, _), mut remedies): (_, Vec<Remedy<'a>>)| {
            let closing = remedies.iter().filter(|remedy| !remedy.leaves_open);
            let closed: BTreeSet<_> = closing.flat_map(|remedy| remedy.parts).map(|part| &part.old).collect();
            remedies.retain(|remedy| {
                !remedy.leaves_open || remedy.parts.iter().any(|part| !closed.contains(&part.old))
            });
            remedies.sort_by_key(|remedy| {
                (
                    !remedy.leaves_open,
                    remedy.rollouts.last().map(|rollout| rollout.created),
                    self.awaited(remedy.digest).is_some(),
                )
            });
            Vulnerability { id, remedies }
        };
        all.into_iter().map(vulnerability).collect()
    }

    /// Visits all that the bundles of a vulnerability say about each node.
    pub(super) fn for_each_row<'a>(
        &'a self,
        known: &'a Vulnerability<'a>,
        machines: Vec<&'a Machine>,
        mut visit: impl FnMut(&'a Machine, Row<'a>),
    ) {
        let (names, mut rows) = (known.names(machines.iter().copied()), Vec::new());
        for machine in machines {
            if !known.remedies.iter().all(|remedy| self.is_unconcerned(machine, remedy.digest)) {
                known.of_node(machine, machine.report(self.clock), &names, &mut rows);
                rows.drain(..).for_each(|row| visit(machine, row));
            }
        }
    }

    /// The reason why a bundle doesn't protect a node.
    pub(super) fn advise_on_bundle(&self, machine: &Machine, remedy: &Remedy<'_>) -> Advice {
        let rollout = remedy.rollout(&machine.node.name);
        let since = match rollout {
            Some(rollout) => rollout.exposed_since.get(&machine.node.name).copied(),
            None => remedy.rollouts.first().map(|rollout| rollout.created),
        };
        let awaited = self.awaited(remedy.digest);
        let next = match (awaited, rollout) {
            _ if remedy.leaves_open => "upgrade the program and restart it".to_owned(),
            (Some(proposal), _) => format!("`suture approve {}`", proposal.name),
            (None, Some(rollout)) => format!("`suture rollout status {}`", rollout.name),
            (None, None) => "`suture rollout create`, with a plan for these nodes".to_owned(),
        };
        let why = awaited.map_or_else(
            || self.why_exposed(machine, rollout),
            |_| "the patch waits for a reviewer".to_owned(),
        );
        Advice { why, since, next }
    }

    fn why_exposed(&self, machine: &Machine, rollout: Option<&GatedRollout>) -> String {
        let Some(rollout) = rollout else { return "no rollout is for this node".to_owned() };
        let (name, state) = (&rollout.name, rollout.state());
        let member = &state.members()[&machine.node.name];
        let error = machine.report(self.clock).and_then(|report| patch_of(report, name)?.error.clone());
        match (state.phase(), error) {
            _ if member.skipped => format!("an operator has left it out of {name}"),
            (Phase::RollingBack | Phase::RolledBack, _) if !member.is_ordered_in() => {
                format!("{name} was rolled back")
            }
            (_, Some(error)) => error,
            _ if member.is_patched() => format!("it has lost the patch of {name}"),
            (Phase::Planned, _) => format!("{name} has not been started"),
            (Phase::Aborted, _) => format!("{name} was aborted"),
            _ if member.is_ordered_on() => format!("{name} is patching it"),
            _ if member.is_ordered_in() => format!("the patch of {name} is still switched off"),
            _ if state.is_paused() => format!("{name} is paused"),
            _ => format!("it waits for its turn in {name}"),
        }
    }
}
