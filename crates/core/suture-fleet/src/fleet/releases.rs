//! Lets a proposed patch retire where a later release runs. A node compares only code, which a release may change again.

use suture_fleet_api::exposure::{ProcessGroup, Protection};
use suture_fleet_api::node::NodeReport;
use suture_fleet_api::scan::ScanVerdict;
use suture_fleet_api::software::Service;
use suture_rollout::{Member, Observed, Phase};

use super::Fleet;

/// Whether a path is that of a JVM's launcher or of a C library. Images seldom have those from a known package.
fn is_native(service: &Service, path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let stem = name.trim_end_matches(|letter: char| letter == '.' || letter.is_ascii_digit());
    (name == "java" || stem.strip_suffix(".so").is_some())
        && service.files.iter().any(|file| file.path == path)
        && service.gaps.iter().all(|gap| gap.subject != path)
}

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

    /// Whether the scan has checked all code of a group that may have what a bundle closes, and found none of that.
    fn is_past(&self, node: &str, group: &ProcessGroup, bundle: &str) -> Option<bool> {
        let proposal =
            &self.proposals.iter().rfind(|known| known.proposal.bundle() == Some(bundle))?.proposal;
        let (scan, services) = (&self.scans.last.as_ref()?.scan, self.software.get(node)?.services_of(group));
        let fix = self.fixes.get(bundle)?;
        let is_clean = |service| {
            let assessment = scan.assess(service, &|_, _| false, self.now);
            let mut found =
                proposal.closed.iter().filter_map(|id| assessment.verdicts.get(self.scans.id_of(id)));
            found.all(|judged| matches!(judged.verdict, ScanVerdict::NotAffected(_)))
                && assessment.gaps.iter().all(|(gap, accepted)| {
                    accepted.is_some() || fix.has_only_jars && is_native(service, &gap.subject)
                })
        };
        let has_other_code = matches!(group.fixes[bundle].state, Protection::Unknown | Protection::Fixed)
            && fix.parts.iter().all(|part| !group.builds.contains(&part.old));
        Some(
            has_other_code
                && !proposal.closed.is_empty()
                && !services.is_empty()
                && services.into_iter().all(is_clean),
        )
    }
}
