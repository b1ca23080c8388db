//! Builds the patches that a survey has found to be due, and has the agent apply them.

use suture_fleet_api::scan::ScanVerdict;
use suture_host::Failure;
use suture_proposal::update::FixStatus;
use suture_proposal::{Authorship, marks};
use suture_trust::Probed;

use super::keeper::{self, Keeper};
use super::selection::Scope;
use super::{Finding, Request, Survey};
use crate::Progress;
use crate::machine::{daemons, footprint};
use crate::patches::make::Maker;
use crate::patches::rehearse;
use crate::scan::report::Row;
use crate::scan::{Data, introduced};

impl Request<'_> {
    /// Builds and applies each update that is due, and waits for the end of its probation.
    pub fn carry_out(&self, survey: &mut Survey, progress: &dyn Progress) -> Result<(), Failure> {
        let _lock = footprint::lock_to_install(progress)?;
        'updates: for finding in survey.updates.iter_mut().filter(|own| own.is_due()) {
            finding.refused_before.clear();
            let update = &finding.update;
            let mut probed = Probed::default();
            let (bundle, fates) = 'made: {
                let kept = match Keeper::read()?.bundle_for(update) {
                    Some(kept) if !finding.is_retried => break 'made kept,
                    kept => kept,
                };
                let maker = Maker {
                    sources: self.sources,
                    marks: marks::of(update, self.members),
                    local: &survey.running,
                    is_reviewed: false,
                    progress,
                };
                let made = maker.make(update)?;
                finding.records.remember(update, &made, None);
                (finding.tests, finding.ports) = (made.tests.clone(), made.ports.clone());
                if let Some((bundle, fates)) = kept.filter(|(_, fates)| !made.closes_more_than(fates)) {
                    let newer = |(id, status): (String, FixStatus)| match (made.fates.get(&id), status) {
                        (Some(FixStatus::Open(why)), FixStatus::Open(_)) => {
                            (id, FixStatus::Open(why.clone()))
                        }
                        (_, status) => (id, status),
                    };
                    break 'made (bundle, fates.into_iter().map(newer).collect());
                }
                if made.deltas.is_empty() {
                    finding.fates = made.fates;
                    continue 'updates;
                }
                let is_lost = |row: &&Row| {
                    row.verdict == ScanVerdict::Patched
                        && finding.explains(row)
                        && matches!(made.fates.get(&row.id), Some(FixStatus::Open(_)))
                };
                if let Some(Row { id, .. }) = survey.report.verdicts.iter().find(is_lost) {
                    let why = format!("its patch would replace the one for {id}, and leave that open");
                    finding.fates = keeper::settled(made.fates, Some(&why));
                    continue 'updates;
                }
                for (id, known) in introduced(update, &made.raised, self.sources, progress) {
                    progress.note(&format!("the patch introduces {id}: {}", known.title));
                }
                let bundle = made.bundle(
                    update,
                    &self.sources.accepted,
                    Authorship { by: "root", in_group: self.members, ..Authorship::default() },
                );
                let bundle = bundle.map_err(|why| Failure::unexpected("no bundle can be made").why(&why))?;
                let running = if self.rehearses { &survey.running[..] } else { &[] };
                if let Some(summary) =
                    rehearse::on_this_machine(&bundle, (update, &made), running, self.sources, progress)?
                {
                    if let Some(why) = summary.failure() {
                        finding.fates = keeper::settled(made.fates, Some(&why));
                        continue 'updates;
                    }
                    probed = Probed { doubt: summary.doubt, ..summary.verified };
                }
                (bundle, made.fates)
            };
            let refusal = self.apply(finding, &survey.scope, (&bundle, &probed), progress)?;
            finding.fates = keeper::settled(fates, refusal.as_deref());
        }
        survey.running = survey.scope.running()?;
        survey.look(self.sources, Data::Cached, progress)?;
        let unprotected = FixStatus::Open(
            "a process still runs the vulnerable code; `suture ps` shows its patches".to_owned(),
        );
        for finding in &mut survey.updates {
            finding.follow(&survey.report, Some(&unprotected));
        }
        survey.restarts = self.offers(survey);
        Ok(())
    }

    /// Has the agent apply a bundle. Returns why it doesn't protect the processes, if so.
    fn apply(
        &self,
        finding: &mut Finding,
        scope: &Scope,
        (bundle, probed): (&[u8], &Probed),
        progress: &dyn Progress,
    ) -> Result<Option<String>, Failure> {
        // They may have been restarted during the builds.
        let (mut now, Finding { update, processes, .. }) = (scope.processes()?, finding);
        for (name, pids) in &mut *processes {
            *pids = now.remove(name).unwrap_or_default();
        }
        progress.step(&format!("applying {}, and watching it for {:?}", update.name(), self.probation));
        let checked: Vec<_> =
            processes.iter().map(|(name, pids)| daemons::describe(name, &daemons::to_check(pids))).collect();
        let pids: Vec<_> = processes.values().flatten().copied().collect();
        let keep = |patch| {
            Keeper::locked(progress)?.keep(
                &update.name(),
                patch,
                (&checked, scope.only()),
                self.probation,
                progress,
            )
        };
        let stale = Keeper::locked(progress)?.retire((update, bundle), (scope, &pids), progress)?;
        let (refusal, unprobed) = (keep((bundle, probed))?, Probed::default());
        // Their other fixes are better than none.
        for earlier in stale.iter().filter(|_| refusal.is_some()) {
            keep((earlier, &unprobed))?;
        }
        Ok(refusal)
    }
}
