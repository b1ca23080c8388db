//! Keeps the updates that authors have found, and labels the nodes that need them.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::{Conflict, NotFound};
use suture_fleet_api::exposure::{Counts, ProcessView, Protection, VulnerabilityView};
use suture_fleet_api::proposal::{Proposal, ProposalSummary, Readiness};
use suture_fleet_api::record::Record;
use suture_rollout::Phase;

use super::Fleet;
use crate::limits::{check_name, line, require};
use crate::nodes::Machine;

impl Fleet {
    pub(super) fn propose(&mut self, acted: Record, proposal: &Proposal) -> Result<(), ApiError> {
        let name = &proposal.name;
        check_name("the name of a proposal", name)?;
        check_name("the label of a proposal", &Proposal::label(&proposal.subject))?;
        require(self.find(name).is_err(), || {
            Conflict.because(format!("there is a rollout {name} already; choose another name"))
        })?;
        require(proposal.bundle().is_none_or(|bundle| self.bundles.contains_key(bundle)), || {
            NotFound.because("the server doesn't have the bundle; upload it")
        })?;
        // A second author must not take away a patch that a reviewer is reading, or the first one's answers.
        let has_less =
            |known: &Proposal| proposal.bundle().is_none() || known.is_answered && !proposal.is_answered;
        let mut ready =
            self.proposals.iter().map(|known| &known.proposal).filter(|own| own.bundle().is_some());
        require(!ready.any(|known| known.name == *name && has_less(known)), || {
            Conflict.because(format!("{name} has a patch already; `suture approve {name}` shows it"))
        })?;
        self.record(acted);
        for node in self.nodes.by_name.keys().cloned().collect::<Vec<_>>() {
            self.label_for_proposals(&node);
        }
        Ok(())
    }

    pub(super) fn apply_proposal(&mut self, by: &str, proposal: &Proposal) {
        self.proposed_bundles.extend(proposal.bundle().map(str::to_owned));
        self.proposals.retain(|known| known.proposal.name != proposal.name);
        self.proposals.push(ProposalSummary {
            proposal: proposal.clone(),
            by: by.to_owned(),
            at: self.now,
            is_open: true,
        });
    }

    /// The SHA-256 of the bundle of the proposal with this name.
    pub fn proposed_bundle(&self, name: &str) -> Result<&str, ApiError> {
        let found = self.proposals.iter().find(|known| known.proposal.name == name).ok_or_else(|| {
            NotFound.because(line(&format!("there is no proposal {name:?}; `suture approve` lists them")))
        })?;
        found.proposal.bundle().ok_or_else(|| Conflict.because(line(&found.proposal.state())))
    }

    /// The plan of a proposal is for its label. So a node that joins later gets the patch too.
    pub(super) fn label_for_proposals(&mut self, node: &str) {
        let machine = &self.nodes.by_name[node];
        let is_needed = |proposal: &&Proposal| {
            let fix = proposal.bundle().and_then(|bundle| self.fixes.get(bundle));
            // Another service may share some of the libraries in a full update.
            let has_service = || {
                machine
                    .last_groups()
                    .any(|group| proposal.builds.iter().all(|build| group.builds.contains(build)))
            };
            !machine.node.labels.contains_key(&Proposal::label(&proposal.subject))
                && (proposal.follows.is_none() || has_service())
                && fix
                    .iter()
                    .flat_map(|fix| &fix.parts)
                    .any(|part| machine.last_groups().any(|own| own.builds.contains(&part.old)))
        };
        let needed = self.proposals.iter().map(|known| &known.proposal).filter(is_needed);
        for subject in needed.map(|proposal| proposal.subject.clone()).collect::<BTreeSet<_>>() {
            self.record(Record::Runs { node: node.to_owned(), subject });
            self.introduce(node);
        }
    }

    pub(super) fn proposal_summaries(&self) -> Vec<ProposalSummary> {
        if self.proposals.is_empty() {
            return Vec::new();
        }
        let groups = self.nodes.by_name.values().flat_map(Machine::last_groups);
        let running: BTreeSet<_> = groups.flat_map(|group| &group.builds).collect();
        let listed = self.software.builds();
        let (mut replaced, mut summaries) = ([BTreeSet::new(), BTreeSet::new()], Vec::new());
        for known in self.proposals.iter().rev() {
            let Proposal { name, builds, progress, follows, .. } = &known.proposal;
            // A full update and a live patch don't take each other's place.
            let patched = &mut replaced[usize::from(follows.is_some())];
            let runs = || builds.iter().filter(|build| running.contains(build));
            let is_started =
                self.find(name).is_ok_and(|at| self.rollouts[at].state().phase() != Phase::Planned);
            let is_open = !is_started
                && *progress != Readiness::NotNeeded
                && runs().any(|build| !patched.contains(build));
            let is_current = runs().next().is_some() || builds.iter().any(|build| listed.contains(build));
            summaries.extend(is_current.then(|| ProposalSummary { is_open, ..known.clone() }));
            patched.extend(builds.iter().filter(|_| known.proposal.bundle().is_some()));
        }
        summaries
    }

    /// The proposal of a bundle, while it waits for a reviewer.
    pub(super) fn awaited(&self, bundle: &str) -> Option<&Proposal> {
        let found = self.proposals.iter().find(|known| known.proposal.bundle() == Some(bundle))?;
        self.find(&found.proposal.name).is_err().then_some(&found.proposal)
    }

    /// The vulnerabilities of proposals for which `is_wanted` holds, where they are or may be open.
    ///
    /// A builder of an earlier release reports vulnerabilities only in this way.
    pub(super) fn proposed_vulnerabilities(
        &self,
        is_wanted: impl Fn(&str, &Proposal) -> bool,
    ) -> Vec<VulnerabilityView> {
        let mut by_id = BTreeMap::<&String, Vec<&ProposalSummary>>::new();
        for known in self.proposals.iter().rev() {
            for id in known.proposal.vulnerabilities.iter().filter(|id| is_wanted(id, &known.proposal)) {
                by_id.entry(id).or_default().push(known);
            }
        }
        let view = |(id, proposals): (&String, Vec<&ProposalSummary>)| {
            let machines = self.nodes.by_name.values().filter(|machine| machine.exists());
            let processes: Vec<_> =
                machines.flat_map(|machine| self.unpatched(machine, &proposals)).collect();
            let mut counts = Counts::default();
            for process in &processes {
                counts += (process.state, process.count);
            }
            let title = line(&proposals[0].proposal.title);
            VulnerabilityView { id: line(id), title, counts, processes, ..VulnerabilityView::default() }
        };
        by_id.into_iter().map(view).collect()
    }

    fn unpatched(&self, machine: &Machine, proposals: &[&ProposalSummary]) -> Vec<ProcessView> {
        let node = ProcessView { node: machine.node.name.clone(), count: 1, ..ProcessView::default() };
        let exposed = machine.last_groups().filter_map(|group| {
            let (known, build) = proposals.iter().find_map(|known| {
                Some((known, group.builds.iter().find(|build| known.proposal.builds.contains(*build))?))
            })?;
            let why = match known.proposal.bundle() {
                Some(_) => format!("the patch {} doesn't close it; upgrade and restart", known.proposal.name),
                None => line(&known.proposal.state()),
            };
            Some(ProcessView {
                name: Some(group.name.clone()),
                count: group.count,
                pids: group.pids.clone(),
                build: Some(build.clone()),
                state: Protection::Exposed,
                since: Some(known.at),
                why: Some(why),
                ..node.clone()
            })
        });
        let exposed: Vec<_> = exposed.collect();
        if machine.last.is_none() || machine.report(self.clock).is_none() && !exposed.is_empty() {
            return vec![ProcessView { why: Some("the node doesn't report".to_owned()), ..node }];
        }
        exposed
    }
}
