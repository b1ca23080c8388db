//! Counts the processes of one vulnerability, each once: by the scan's verdict, or else by the bundles.

use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

use suture_fleet_api::exposure::{PatchEvidence, ProcessGroup, ProcessView, Protection, VulnerabilityView};
use suture_fleet_api::scan::ScanVerdict;

use super::advice::Advice;
use super::bundles::{Row, Vulnerability};
use super::gaps::terms;
use super::verdicts::{Verdict, Verdicts, node_problem};
use super::workloads::Workloads;
use crate::fleet::Fleet;
use crate::limits::line;
use crate::nodes::Machine;

/// How many open processes the list of all vulnerabilities has for each.
pub(super) const LISTED_MAX: usize = 50;
const NEXT_STEPS_MAX: usize = 4;

pub(super) struct Tally<'a> {
    fleet: &'a Fleet,
    verdicts: &'a Verdicts<'a>,
    id: &'a str,
    bundled: Option<&'a Vulnerability<'a>>,
    /// Whether the user has asked for this vulnerability.
    is_named: bool,
    view: VulnerabilityView,
    /// How many processes of each state are in the view.
    listed: BTreeMap<Protection, usize>,
    /// The groups for which the bundles have answered.
    counted: BTreeSet<*const ProcessGroup>,
    /// The worst state in the pods of each image.
    images: BTreeMap<&'a str, Protection>,
}

impl<'a> Tally<'a> {
    pub(super) fn view(
        fleet: &'a Fleet,
        verdicts: &'a Verdicts<'a>,
        id: &'a str,
        bundled: Option<&'a Vulnerability<'a>>,
        is_named: bool,
        workloads: &mut Workloads,
    ) -> VulnerabilityView {
        let view = VulnerabilityView { id: line(id), ..VulnerabilityView::default() };
        let (listed, counted, images) = Default::default();
        let mut tally = Self { fleet, verdicts, id, bundled, is_named, view, listed, counted, images };
        if let Some(bundled) = bundled {
            tally.add_bundles(bundled, workloads);
        }
        for (class, verdict) in verdicts.by_id.get(id).into_iter().flatten() {
            tally.add_class(*class, verdict, workloads);
        }
        workloads.end_vulnerability();
        let mut view = tally.view;
        let patched = tally.images.into_iter().filter(|(_, state)| *state == Protection::Patched);
        view.protected_images = patched.map(|(image, _)| image.to_owned()).collect();
        view.processes.sort_by(|one, other| (one.state, &one.node).cmp(&(other.state, &other.node)));
        view.processes.truncate(if is_named { usize::MAX } else { LISTED_MAX });
        view
    }

    fn add_bundles(&mut self, bundled: &'a Vulnerability<'a>, workloads: &mut Workloads) {
        let fleet = self.fleet;
        let rollouts = bundled.remedies.iter().flat_map(|remedy| &remedy.rollouts);
        let rollouts: BTreeSet<_> = rollouts.map(|rollout| (rollout.created, &rollout.name)).collect();
        self.view.rollouts = rollouts.into_iter().map(|(_, name)| name.clone()).collect();
        self.view.bundles = bundled.remedies.iter().map(|remedy| remedy.digest.to_owned()).collect();
        self.view.title =
            self.view.bundles.last().map_or_default(|digest| fleet.bundles[digest].title.clone());
        let is_proposed =
            bundled.remedies.iter().all(|remedy| fleet.proposed_bundles.contains(remedy.digest));
        let machines = if is_proposed && fleet.scans.last.is_some() {
            self.verdicts.unsettled(bundled)
        } else {
            fleet.nodes.by_name.values().filter(|machine| machine.exists()).collect()
        };
        fleet.for_each_row(bundled, machines, |machine, row| {
            if self.is_superseded(machine, &row, is_proposed) {
                return;
            }
            self.counted.extend(row.group.map(ptr::from_ref));
            if machine.report(fleet.clock).is_none() || machine.cloned.is_some() {
                self.counted.extend(machine.last_groups().map(ptr::from_ref));
            }
            self.view.counts += (row.state, row.count);
            self.count_image(machine, row.state);
            workloads.add([machine], row.state);
            let evidence = row.group.and_then(|group| self.count_evidence(group, row.state, row.count));
            if self.has_room(row.state) {
                let advice =
                    (row.state == Protection::Exposed).then(|| fleet.advise_on_bundle(machine, row.remedy));
                let process = process(machine, row.group, row.state, row.build);
                self.list(
                    ProcessView { count: row.count, evidence, why: row.why.map(str::to_owned), ..process },
                    advice,
                );
            }
        });
    }

    /// Whether the scan knows better than the bundles.
    ///
    /// A proposed bundle was made from a scan. The author of any other bundle may know more than the advisories.
    fn is_superseded(&self, machine: &Machine, row: &Row<'_>, is_proposed: bool) -> bool {
        let Some(group) = row.group else {
            return is_proposed
                && self.fleet.scans.last.is_some()
                && node_problem(self.fleet, machine).is_none();
        };
        let Some(class) = self.verdicts.class_of(group) else { return false };
        let verdict = self.verdicts.by_id.get(self.id).and_then(|classes| classes.get(&class));
        match verdict.map(|verdict| &verdict.judged.verdict) {
            Some(ScanVerdict::Open | ScanVerdict::Accepted(_)) => true,
            Some(_) => is_proposed || !row.state.is_open(),
            None => is_proposed && row.state.is_open() && self.verdicts.classes[class].is_checked,
        }
    }

    fn add_class(&mut self, index: usize, verdict: &Verdict<'_>, workloads: &mut Workloads) {
        let class = &self.verdicts.classes[index];
        let counted = std::mem::take(&mut self.counted);
        let members = class.members.iter().filter(|(_, group)| !counted.contains(&ptr::from_ref(*group)));
        let count = if counted.is_empty() {
            class.count
        } else {
            members.clone().map(|(_, group)| group.count).fold(0, u32::saturating_add)
        };
        if matches!(verdict.judged.verdict, ScanVerdict::Accepted(_) | ScanVerdict::Deferred) {
            self.count_image(class.members[0].0, Protection::Exposed);
        }
        if let Some(state) = self.count(verdict, class.is_fresh, count) {
            self.count_image(class.members[0].0, state);
            if count == class.count {
                workloads.add_class(index, class, state);
            } else {
                workloads.add(members.clone().map(|(machine, _)| *machine), state);
            }
            let evidence = self.count_evidence(class.members[0].1, state, count);
            for (machine, group) in members {
                if !self.has_room(state) {
                    break;
                }
                let advice = (state == Protection::Exposed)
                    .then(|| self.advise(machine, group, verdict, class.is_covered));
                let advice =
                    advice.map(|own| if verdict.is_not_loaded { own.with_idle_classes() } else { own });
                let why = (!class.is_fresh)
                    .then(|| machine.cloned.clone().unwrap_or_else(|| machine.silence().0.to_owned()));
                let process = process(machine, Some(group), state, Some(&verdict.judged.file.build));
                self.list(ProcessView { evidence, why, ..process }, advice);
            }
        }
        self.counted = counted;
    }

    /// Returns the state under which the processes are listed, if they are.
    fn count(&mut self, verdict: &Verdict<'_>, is_fresh: bool, count: u32) -> Option<Protection> {
        let apart = |reasons: &mut BTreeMap<String, u64>, reason: &str| {
            *reasons.entry(line(reason)).or_default() += u64::from(count);
            None
        };
        let state = match &verdict.judged.verdict {
            _ if count == 0 => return None,
            ScanVerdict::Accepted(acceptance) => return apart(&mut self.view.accepted, &terms(acceptance)),
            ScanVerdict::NotAffected(why) => return apart(&mut self.view.not_affected, why),
            ScanVerdict::Deferred if !self.is_named => return None,
            _ if !is_fresh => Protection::Unknown,
            ScanVerdict::Patched => verdict.protection,
            ScanVerdict::Open | ScanVerdict::Deferred => Protection::Exposed,
        };
        self.view.counts += (state, count);
        if verdict.is_not_loaded {
            *self.view.not_loaded.get_or_insert_default() += u64::from(count);
        }
        Some(state)
    }

    fn count_image(&mut self, machine: &'a Machine, state: Protection) {
        if let Some(image) = machine.image() {
            self.images.entry(image).and_modify(|worst| *worst = state.min(*worst)).or_insert(state);
        }
    }

    fn count_evidence(
        &mut self,
        group: &ProcessGroup,
        state: Protection,
        count: u32,
    ) -> Option<PatchEvidence> {
        let evidence = self.bundled?.evidence(self.fleet, group, state)?;
        *self.view.evidence.entry(evidence).or_default() += u64::from(count);
        if evidence == PatchEvidence::Applied {
            let (is_unconfirmed, is_unknown) = self.bundled?.doubts(self.fleet, group);
            for (applies, total) in
                [(is_unconfirmed, &mut self.view.unconfirmed), (is_unknown, &mut self.view.unknown_state)]
            {
                if applies {
                    *total.get_or_insert_default() += u64::from(count);
                }
            }
        }
        Some(evidence)
    }

    fn advise(
        &self,
        machine: &Machine,
        group: &ProcessGroup,
        verdict: &Verdict<'_>,
        is_covered: bool,
    ) -> Advice {
        let build = &verdict.judged.file.build;
        let bundled = self.bundled.filter(|_| is_covered);
        let Some(remedy) = bundled.and_then(|bundled| bundled.remedy_for(&machine.node.name, build)) else {
            let proposal = self.verdicts.proposal(build, self.id);
            if bundled.is_some_and(|bundled| bundled.is_stale_in(build)) {
                return Advice::for_stale_patch(self.id);
            }
            return Advice::without_bundle(
                &verdict.judged,
                verdict.service,
                (is_covered, machine.image().is_some()),
                proposal,
            );
        };
        let advice = self.fleet.advise_on_bundle(machine, remedy);
        let reported = group.fixes.get(remedy.digest).and_then(|finding| finding.why.clone());
        Advice { why: reported.unwrap_or(advice.why), ..advice }
    }

    fn has_room(&self, state: Protection) -> bool {
        self.is_named || state.is_open() && self.listed.get(&state).is_none_or(|listed| *listed < LISTED_MAX)
    }

    fn list(&mut self, mut process: ProcessView, advice: Option<Advice>) {
        if let Some(Advice { why, since, next }) = advice {
            process.since = since;
            process.why.get_or_insert_with(|| line(&why));
            if self.view.next.len() < NEXT_STEPS_MAX && !self.view.next.contains(&next) {
                self.view.next.insert(line(&next));
            }
        }
        *self.listed.entry(process.state).or_default() += 1;
        self.view.processes.push(process);
    }
}

fn process(
    machine: &Machine,
    group: Option<&ProcessGroup>,
    state: Protection,
    build: Option<&str>,
) -> ProcessView {
    ProcessView {
        node: machine.node.name.clone(),
        name: group.map(|group| group.name.clone()),
        count: group.map_or(1, |group| group.count),
        pids: group.map_or_default(|group| group.pids.clone()),
        build: build.map(line),
        state,
        ..ProcessView::default()
    }
}
