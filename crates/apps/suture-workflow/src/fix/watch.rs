//! Tells the agent which vulnerable classes are not loaded, so that it raises an alarm when one is.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::scan::ScanVerdict;
use suture_fleet_api::software::Ecosystem;
use suture_host::Failure;
use suture_host::software::classes::shaded_copies;
use suture_node::unloaded::Unloaded;

use super::Survey;
use super::keeper::{self, Keeper};
use crate::Progress;
use crate::machine::daemons;
use crate::scan::report::Report;

/// Those of open vulnerabilities, and the shaded copies of patched classes.
pub(super) fn unloaded(report: &Report) -> BTreeSet<Unloaded> {
    let (mut all, mut copies) = (BTreeSet::new(), BTreeMap::new());
    for row in report.verdicts.iter().filter(|row| row.component.ecosystem == Ecosystem::Maven) {
        for pid in row.pids.iter().copied() {
            let shaded = (row.verdict == ScanVerdict::Patched).then(|| {
                copies.entry((pid, &row.build)).or_insert_with(|| shaded_copies(pid, &row.build)).clone()
            });
            let watched = |code| Unloaded { daemon: daemons::identity(pid), id: row.id.clone(), code };
            all.extend(row.unloaded.iter().cloned().chain(shaded.flatten()).map(watched));
        }
    }
    all
}

impl Survey {
    /// Unless the user has agreed to an installation, only an agent that watches classes already is told.
    pub fn watch_unloaded(&self, may_install: bool, progress: &dyn Progress) -> Result<(), Failure> {
        if !(keeper::state().unloaded().exists()
            || !self.unloaded.is_empty() && (may_install || keeper::has_patches()))
        {
            return Ok(());
        }
        let chosen = self.running.iter().filter(|running| self.scope.includes(&running.service));
        let pids: Vec<_> = chosen.flat_map(|running| running.pids.clone()).collect();
        Keeper::locked(progress)?.watch(&pids, self.unloaded.clone(), progress)
    }
}
