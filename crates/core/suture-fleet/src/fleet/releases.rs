//! Lets a proposed patch retire where a later release runs. A node compares only code, which a release may change again.

use suture_fleet_api::exposure::{ProcessGroup, Protection};
use suture_fleet_api::node::NodeReport;
use suture_fleet_api::scan::ScanVerdict;
use suture_rollout::{Member, Observed, Phase};

use super::Fleet;

impl Fleet {
    /// Marks the patches of completed rollouts as unnecessary, if the last scan shows that.
    pub(super) fn credit_later_releases(&self, node: &str, report: &mut NodeReport) {
        for patch in report.patches.iter_mut().filter(|patch| patch.other_build.is_some()) {
            let Some(rollout) = self.rollouts.iter().find(|own| own.name == patch.rollout) else { continue };
            let (bundle, state) = (rollout.bundle(), rollout.state());
            let groups = report.processes.iter().flatten().filter(|group| group.fixes.contains_key(bundle));
            let count = groups.clone().map(|group| group.count).fold(0, u32::saturating_add);
            if state.phase() == Phase::Completed
                && !state.plan().needs_point()
                && count > 0
                && groups.into_iter().all(|group| self.is_past(node, group, bundle) == Some(true))
            {
                (patch.fixed, patch.ready, patch.processes) = (true, true, count);
                (patch.other_build, patch.error) = (None, None);
                if state.members().get(node).is_some_and(Member::is_patched) {
                    patch.observed = Observed::On;
                }
            }
        }
    }

    /// Whether the scan has checked all code of a group, and found nothing that a bundle closes.
    fn is_past(&self, node: &str, group: &ProcessGroup, bundle: &str) -> Option<bool> {
        let proposal =
            &self.proposals.iter().rfind(|known| known.proposal.bundle() == Some(bundle))?.proposal;
        let (scan, services) = (&self.scans.last.as_ref()?.scan, self.software.get(node)?.services_of(group));
        let is_clean = |service| {
            let assessment = scan.assess(service, &|_, _| false, self.now);
            let mut found =
                proposal.closed.iter().filter_map(|id| assessment.verdicts.get(self.scans.id_of(id)));
            found.all(|judged| matches!(judged.verdict, ScanVerdict::NotAffected(_)))
                && assessment.gaps.values().all(Option::is_some)
        };
        let has_other_code = matches!(group.fixes[bundle].state, Protection::Unknown | Protection::Fixed)
            && self.fixes.get(bundle)?.parts.iter().all(|part| !group.builds.contains(&part.old));
        Some(
            has_other_code
                && !proposal.closed.is_empty()
                && !services.is_empty()
                && services.into_iter().all(is_clean),
        )
    }
}
