//! Passes the reports of nodes to the rollouts.

use std::sync::Arc;

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::Unavailable;
use suture_fleet_api::exposure::ProcessGroup;
use suture_fleet_api::node::{MemoryAudit, NodeReport, PatchReport, Peer, Receipt};
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_rollout::{Event, Input, Membership, Observed, Report};

use super::Fleet;
use crate::limits::{require, trim};

const REPORTS_PER_SECOND_MAX: u32 = 50;

impl Fleet {
    /// Refuses a certificate that has been revoked.
    pub fn admit(&mut self, peer: &Peer) -> Result<(), ApiError> {
        self.nodes.of_peer(peer).map(drop)
    }

    /// Tells the rollouts that a node has joined, changed or retired.
    pub(super) fn introduce(&mut self, name: &str) {
        let machine = &self.nodes.by_name[name];
        let (node, exists) = (machine.node.clone(), machine.exists());
        if !exists {
            self.history.forget(name);
            self.software.remove(name);
            self.end_instances_of(name, &|_| true);
        }
        for rollout in 0..self.rollouts.len() {
            if self.rollouts[rollout].state().members().contains_key(name)
                || self.belongs_in(rollout, name, false)
            {
                self.tell(
                    rollout,
                    if exists { Input::Join(node.clone()) } else { Input::Retire(name.to_owned()) },
                );
            }
        }
    }

    /// Takes the report of a node.
    pub fn report(&mut self, peer: &Peer, mut report: NodeReport) -> Result<Receipt, ApiError> {
        let (node, second) = (peer.node.as_str(), self.clock.as_secs());
        let machine = self.nodes.of_peer(peer)?;
        machine.rate = (second, if machine.rate.0 == second { machine.rate.1.saturating_add(1) } else { 1 });
        require(machine.rate.1 <= REPORTS_PER_SECOND_MAX, || {
            Unavailable.because("the node reports too often; wait a second")
        })?;
        // After a silence any sequence counts: the machine may have been restored from a snapshot.
        let is_late = machine.report(self.clock).is_some_and(|last| last.sequence >= report.sequence);
        trim(&mut report);
        let receipt = self.watch_identity(node, &mut report);
        if self.terms.is_beyond_log(report.seen) {
            self.note_loss(node, report.seen.term);
        }
        let wants_linked = self.take_software(node, &mut report);
        let instances = report.instances.as_mut().map(std::mem::take);
        let mut listed = instances.as_ref().map(|_| [].into());
        if !is_late || receipt.cloned.is_some() {
            self.take_state(node, report);
        }
        if !is_late && receipt.cloned.is_none() {
            listed = listed.and(Some(self.take_instances(node, instances.unwrap_or_default())));
        }
        Ok(Receipt { position: self.terms.sealed_position(), wants_linked, instances: listed, ..receipt })
    }

    /// Takes what a machine or an instance says about itself.
    pub(super) fn take_state(&mut self, node: &str, mut report: NodeReport) {
        self.reports += 1;
        self.credit_later_releases(node, &mut report);
        self.notice_changes(node, &report);
        self.history.add(node, self.clock, &std::mem::take(&mut report.samples));
        self.take_audit(node, report.audit.take());
        let (groups, patches) = (Arc::<[_]>::from(report.groups.as_slice()), report.patches.clone());
        let Some(machine) = self.nodes.by_name.get_mut(node) else { return };
        let earlier = machine.last.replace((self.clock, Box::new(report))).map(|(_, earlier)| *earlier);
        let may_belong = machine.is_found() || !groups.is_empty();
        for rollout in 0..self.rollouts.len() {
            let patch = patches.iter().find(|patch| patch.rollout == self.rollouts[rollout].name);
            // A standing rule may have patched it while it was cut off from a rollback, or has crashed it.
            if self.rollouts[rollout].has_stood()
                && patch.is_some_and(|patch| patch.observed != Observed::Removed || patch.harm.is_some())
            {
                self.add_member(rollout, node);
            } else if may_belong {
                self.enlist(rollout, node, !groups.is_empty());
            }
            self.take_patch(rollout, node, patch.unwrap_or(&PatchReport::default()), &groups);
            if let Some(patch) = patch {
                self.weigh(rollout, node, patch, earlier.as_ref());
            }
        }
        self.label_for_proposals(node);
    }

    /// Makes a node known to a rollout that has to know of it.
    fn enlist(&mut self, rollout: usize, name: &str, has_seats: bool) {
        if !self.rollouts[rollout].state().members().contains_key(name)
            && self.belongs_in(rollout, name, has_seats)
        {
            self.add_member(rollout, name);
        }
    }

    fn add_member(&mut self, rollout: usize, name: &str) {
        let machine = &self.nodes.by_name[name];
        if machine.exists() && !self.rollouts[rollout].state().members().contains_key(name) {
            self.tell(rollout, Input::Join(machine.node.clone()));
        }
        self.skip_again(rollout, name);
    }

    /// Whether a node's settings or its recognition say that all which a rollout patches there is in no group.
    fn is_standalone(&self, rollout: usize, node: &str) -> bool {
        let last = self.nodes.by_name[node].last.as_ref().map(|(_, report)| report);
        last.filter(|report| report.groups.is_empty() && !report.consensus.is_empty()).is_some_and(|report| {
            let parts = self.fixes.get(self.rollouts[rollout].bundle()).map_or(&[][..], |fix| &fix.parts);
            let is_patched =
                |group: &&ProcessGroup| parts.iter().any(|part| group.builds.contains(&part.old));
            let stated = |name: &str| report.consensus.get(name).or(report.consensus.get("*"));
            let mut groups = report.processes.iter().flatten().filter(is_patched).peekable();
            groups.peek().is_some() && groups.all(|group| stated(&group.name) == Some(&false))
        })
    }

    fn belongs_in(&self, rollout: usize, name: &str, has_seats: bool) -> bool {
        let (own, machine) = (&self.rollouts[rollout], &self.nodes.by_name[name]);
        // One outside the plan gets no order, and only counts for its groups.
        let is_meant = || !machine.node.has(&own.state().plan().labels) || self.is_for(own.bundle(), machine);
        machine.exists() && own.concerns(&machine.node, has_seats) && is_meant()
    }

    /// Tells a new or changed plan of its nodes, and of the groups that they have reported.
    pub(super) fn enlist_all(&mut self, rollout: usize) {
        for name in self.nodes.by_name.keys().cloned().collect::<Vec<_>>() {
            let groups: Arc<[_]> =
                self.nodes.by_name[&name].last.iter().flat_map(|(_, report)| report.groups.clone()).collect();
            self.enlist(rollout, &name, !groups.is_empty());
            let is_standalone = self.is_standalone(rollout, &name);
            if !groups.is_empty() || is_standalone {
                let report = Report { groups, is_standalone, ..Report::default() };
                self.tell(rollout, Input::EarlierReport(name, report));
            }
        }
    }

    fn take_audit(&mut self, node: &str, audit: Option<MemoryAudit>) {
        if let Some(audit) = audit.filter(|audit| self.due_audit(node) == Some(&audit.id)) {
            self.record(Record::Audited { node: node.to_owned(), audit });
        }
    }

    fn take_patch(&mut self, rollout: usize, node: &str, patch: &PatchReport, groups: &Arc<[Membership]>) {
        let before = self.rollouts[rollout].state();
        let Some(member) = before.members().get(node) else { return };
        let (order, stage) = (member.order, before.stage());
        let is_of_earlier_timeline = self.terms.is_before_fail_over(patch.generation.term);
        if before.covers(member) && patch.generation > member.last_generation() && is_of_earlier_timeline {
            self.pause_after_loss(rollout);
        }
        let report = Report {
            sequence: self.reports,
            generation: patch.generation,
            observed: patch.observed,
            can_roll_back: patch.ready
                && (patch.observed == Observed::On || !self.is_held(rollout, node, patch)),
            error: patch.error.clone(),
            harm: patch.harm.clone(),
            has_process: patch.processes > 0,
            awaits_order: patch.awaits_order,
            is_fixed: patch.fixed,
            other_build: patch.other_build.clone(),
            build: patch.build.clone(),
            groups: groups.clone(),
            is_standalone: self.is_standalone(rollout, node),
            activation: patch.activation,
        };
        if self.rollouts[rollout].machine.take_repeated(self.now, node, &report) {
            return;
        }
        // A node that names an order which no server gave counts as silent.
        let events = self.step(rollout, Input::Report(node.to_owned(), report)).unwrap_or_default();
        if matches!(events.first(), Some(Event::Confirmed(_))) {
            let (node, notes) = (node.to_owned(), patch.notes.clone());
            self.record_about(
                rollout,
                RolloutRecord::Operated { node, desired: order.desired, pause_us: patch.pause_us, notes },
            );
        }
        self.record_events(rollout, stage, events);
    }
}
