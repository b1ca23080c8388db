//! `suture fix`: closes the vulnerabilities of one machine that has no trust root.

mod apply;
mod audience;
pub(crate) mod installed;
pub(crate) mod keeper;
mod restart;
mod selection;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use suture_fleet_api::scan::ScanVerdict;
use suture_fleet_api::software::Gap;
use suture_host::Failure;
use suture_host::listing::fixes::{self, Fix};
use suture_host::software::{self, Running};
use suture_host::trust::trust_dir;
use suture_node::unloaded::Unloaded;
use suture_proposal::restart::Rebuild;
use suture_proposal::update::{FixStatus, FixStatuses, Step, Target, Update, merge};
use suture_proposal::upstream::{PortReviews, UpstreamTests};

pub use suture_identify::packages::host::upgrade_command;

pub use self::installed::undo as undo_restarts;
use self::keeper::Keeper;
pub(crate) use self::keeper::has_patches;
pub use self::restart::{Restart, RestartState};
use self::selection::{Scope, await_start, unknown};
use crate::Progress;
use crate::machine::{daemons, require_root};
use crate::patches::Sources;
use crate::patches::make::obstacle;
pub use crate::patches::records::Reasons;
use crate::patches::records::{self, Records};
use crate::prerequisites::{MissingTools, unsupported_go, unusable_go};
pub use crate::recipes::UsedRecipe;
use crate::scan::report::{Report, Row};
use crate::scan::{Data, Scanned, Scanner};
use suture_proposal::advisories::Advisories;

/// An id that begins so is taken for one, even if no advisory has it.
const ID_PREFIXES: [&str; 12] = [
    "CVE-", "GCVE-", "GHSA-", "GO-2", "RUSTSEC-", "DSA-", "DLA-", "USN-", "RHSA-", "ALSA-2", "RLSA-", "ALAS2",
];

/// What the user asks for.
#[expect(clippy::struct_excessive_bools, reason = "they are independent options")]
pub struct Request<'a> {
    /// A process by its name, unit or id, a package, or a vulnerability. Without one, everything.
    pub target: Option<&'a str>,
    /// Where updates come from.
    pub sources: &'a Sources,
    /// How long a new patch is watched.
    pub probation: Duration,
    /// Whether members of consensus groups are patched too.
    pub members: bool,
    /// Whether fixes are built although an earlier build has refused them.
    pub again: bool,
    /// Whether a copy of a daemon is started for a patch without a rehearsal file.
    pub rehearses: bool,
    /// Whether a restart is to close the rest, so that a failed download is no reason for another patch.
    pub restarts: bool,
}

/// The vulnerabilities of the chosen processes.
#[derive(Serialize)]
pub struct Survey {
    /// The updates that they lack.
    pub updates: Vec<Finding>,
    /// The verdicts, which alone decide the exit code.
    #[serde(flatten)]
    pub report: Report,
    /// If one component was named, the others of its processes that have an open vulnerability.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub left_out: BTreeSet<String>,
    /// The full updates for what is open, or was open before their restart.
    pub restarts: Vec<Restart>,
    /// All updates of the last scan, also those outside the scope.
    #[serde(skip)]
    offered: Vec<Update>,
    /// The builds and ids that live patches close, also outside the scope.
    #[serde(skip)]
    patched: BTreeSet<(String, String)>,
    /// The vulnerable classes that are not loaded, also outside the scope.
    #[serde(skip)]
    unloaded: BTreeSet<Unloaded>,
    #[serde(skip)]
    advisories: Advisories,
    #[serde(skip)]
    rebuilds: BTreeMap<String, Rebuild>,
    #[serde(skip)]
    running: Vec<Running>,
    #[serde(skip)]
    scope: Scope,
    #[serde(skip)]
    scanner: Scanner,
}

/// One update on this machine.
#[derive(Serialize)]
pub struct Finding {
    /// The update.
    #[serde(flatten)]
    pub update: Update,
    /// The processes that lack it, by name.
    pub processes: BTreeMap<String, Vec<i32>>,
    /// The packages of this machine to upgrade.
    pub packages: BTreeSet<String>,
    /// What has become of its vulnerabilities. Those that are missing have yet to be built.
    pub fates: FixStatuses,
    /// Why an earlier build has left open some of those that have yet to be built.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub refused_before: Reasons,
    /// The programs that its build needs and this machine lacks.
    #[serde(skip_serializing_if = "MissingTools::is_empty")]
    pub missing_tools: MissingTools,
    /// The recipes for its vulnerabilities.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub recipes: BTreeMap<String, UsedRecipe>,
    /// Upstream's tests of the fixes in its patch.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tests: UpstreamTests,
    /// How those fixes compare with upstream's releases.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: PortReviews,
    #[serde(skip)]
    records: Records,
    /// Whether it has a patch, and another build may close more.
    #[serde(skip)]
    is_retried: bool,
}

impl Finding {
    /// Whether there is something to build or to apply.
    pub fn is_due(&self) -> bool {
        self.update.holes.keys().any(|id| !self.fates.contains_key(id))
    }

    /// Whether a verdict is about one of its vulnerabilities in one of its builds.
    pub fn explains(&self, row: &Row) -> bool {
        self.update.holes.contains_key(&row.id)
            && self.update.targets.iter().any(|target| target.build == row.build)
    }

    /// Lets the processes overrule the records. `unprotected` is the status of a patch that a process doesn't run.
    fn follow(&mut self, report: &Report, unprotected: Option<&FixStatus>) {
        let mut worst = BTreeMap::new();
        for row in report.verdicts.iter().filter(|row| self.explains(row)) {
            worst.entry(&row.id).or_insert(row);
        }
        for (id, row) in worst {
            let status = match (&row.verdict, self.fates.remove(id)) {
                (ScanVerdict::Patched, _) => Some(FixStatus::Live),
                (ScanVerdict::NotAffected(_), _) => Some(FixStatus::NotInProgram),
                (ScanVerdict::Accepted(accepted), _) => {
                    Some(FixStatus::Open(format!("accepted: {}", accepted.reason)))
                }
                _ if row.obstacle.is_some() => row.evidence_text().map(FixStatus::Open),
                (_, Some(FixStatus::Live | FixStatus::NotInProgram)) => unprotected.cloned(),
                (_, recorded) => recorded,
            };
            self.fates.extend(status.map(|status| (id.clone(), status)));
        }
    }
}

/// Where the agents of this machine keep their bundles.
pub fn bundle_directories() -> [PathBuf; 2] {
    [keeper::bundles(), suture_node::bundles_of_machine()]
}

/// The verdicts of `suture fix` for these processes, by the package lists and advisories that are here.
pub fn verdicts(pids: &[i32], fixes: &[Fix], sources: &Sources, progress: &dyn Progress) -> Report {
    let mut running = software::services(&daemons::by_name(pids).into_values().flatten().collect::<Vec<_>>());
    judge(running.iter_mut(), fixes, (&mut Scanner::default(), sources, Data::Cached), progress).0
}

fn judge<'a>(
    running: impl Iterator<Item = &'a mut Running>,
    fixes: &[Fix],
    (search, sources, data): (&mut Scanner, &Sources, Data),
    progress: &dyn Progress,
) -> (Report, Scanned) {
    let mut chosen = Vec::new();
    for running in running {
        fixes::add_raised(fixes, running);
        chosen.push(&*running);
    }
    search.read_from(&chosen);
    let mut scanned = search.scan(
        &chosen.iter().map(|running| &running.service).collect::<Vec<_>>(),
        sources,
        data,
        progress,
    );
    let patches: Vec<_> = fixes.iter().filter_map(|fix| fix.record.as_ref()).collect();
    // The next patch for a build keeps the unconfirmed ports that the user has taken.
    for update in &mut scanned.updates {
        let earlier = patches.iter().filter(|record| !record.update.builds().is_disjoint(&update.builds()));
        let taken = earlier.flat_map(|record| record.update.steps()).flat_map(|step| &step.fixes);
        let taken: Vec<_> =
            taken.filter(|(_, fix)| fix.takes_unconfirmed).map(|(id, _)| id.clone()).collect();
        update.take_unconfirmed(&taken);
    }
    for running in &chosen {
        records::apply(&mut scanned.scan, &running.service, &scanned.updates, &patches);
    }
    // A team's patches are made from the advisories and recipes of other machines.
    let current = if trust_dir::find(None).is_none() { scanned.updates.as_slice() } else { &[] };
    (
        Report { versions: scanned.versions.clone(), ..Report::of(&scanned.scan, &chosen, fixes, current) },
        scanned,
    )
}

impl Survey {
    /// Whether a vulnerability is open. One that the distribution defers counts if the user has named it.
    pub fn is_open(&self) -> bool {
        // A daemon that a restart has left down has no verdicts.
        self.report.is_open()
            || self.restarts.iter().any(|restart| matches!(restart.state, RestartState::Failed(_)))
            || matches!(self.scope, Scope::Vulnerability(_))
                && self.report.verdicts.iter().any(|row| row.verdict == ScanVerdict::Deferred)
    }

    /// The verdicts about the vulnerability that the user has named, if any.
    pub fn named(&self) -> Vec<&Row> {
        let Scope::Vulnerability(word) = &self.scope else { return Vec::new() };
        self.report
            .verdicts
            .iter()
            .filter(|row| self.advisories.called(word).any(|id| *id == row.id))
            .collect()
    }

    /// Judges the processes anew, and returns the updates that they lack.
    fn look(
        &mut self,
        sources: &Sources,
        data: Data,
        progress: &dyn Progress,
    ) -> Result<Vec<Update>, Failure> {
        let fixes = fixes::read(&[], &bundle_directories(), None)?;
        let chosen = self.running.iter_mut().filter(|running| self.scope.includes(&running.service));
        let (mut report, Scanned { mut updates, advisories, rebuilds, .. }) =
            judge(chosen, &fixes, (&mut self.scanner, sources, data), progress);
        self.rebuilds = rebuilds;
        for row in report.verdicts.iter().filter(|row| row.is_partial) {
            if let Some(rebuild) = self.rebuilds.get_mut(&row.build) {
                rebuild.obstacle.get_or_insert_with(|| "only some of its packages were rebuilt".to_owned());
            }
        }
        self.offered.clone_from(&updates);
        self.unloaded = watch::unloaded(&report);
        self.patched = report
            .verdicts
            .iter()
            .filter(|row| row.verdict == ScanVerdict::Patched)
            .map(|row| (row.build.clone(), row.id.clone()))
            .collect();
        match &self.scope {
            Scope::Processes(_) | Scope::Daemons(_) => {}
            Scope::Component(word) => {
                updates.retain(|update| update.is_called(word));
                let is_meant = |row: &Row| {
                    row.component.is_called(word)
                        || updates.iter().any(|update| update.holes.contains_key(&row.id))
                };
                let others = report.verdicts.extract_if(.., |row| !is_meant(row));
                self.left_out = others
                    .filter(|row| row.verdict == ScanVerdict::Open)
                    .map(|row| row.component.name)
                    .collect();
            }
            Scope::Vulnerability(word) => {
                let ids: BTreeSet<_> = advisories.called(word).collect();
                if ids.is_empty()
                    && !ID_PREFIXES.iter().any(|prefix| word.to_ascii_uppercase().starts_with(prefix))
                {
                    return Err(unknown(word));
                } else if ids.is_empty() {
                    let reason = "no waiting update and no advisory for a running component names it";
                    report.unchecked.add(Gap::new(word, reason, "check the id, or add its advisory"));
                }
                updates.retain(|update| update.is_called(word));
                report.verdicts.retain(|row| {
                    ids.contains(&row.id) || updates.iter().any(|update| update.holes.contains_key(&row.id))
                });
            }
        }
        (self.report, self.advisories) = (report, advisories);
        Ok(updates)
    }
}

impl Request<'_> {
    /// Lists the vulnerabilities, and changes no process.
    pub fn survey(&self, progress: &dyn Progress) -> Result<Survey, Failure> {
        require_root("fix")?;
        await_start(self.target)?;
        let (scope, running) = Scope::of(self.target)?;
        let (updates, report, left_out, restarts, offered, patched, advisories, scanner) = Default::default();
        let mut survey = Survey {
            updates,
            report,
            left_out,
            restarts,
            offered,
            patched,
            unloaded: BTreeSet::new(),
            advisories,
            rebuilds: BTreeMap::new(),
            running,
            scope,
            scanner,
        };
        let keeper = Keeper::read()?;
        for update in survey.look(self.sources, Data::Refreshed, progress)? {
            let mut finding = self.finding(update, &survey.running, &keeper);
            finding.follow(&survey.report, None);
            let is_unjudged = keeper.is_unjudged(&finding.update) && finding.records.conclusive().is_none();
            if is_unjudged || keeper.neglects(&finding.update) {
                finding.fates.retain(|_, status| *status != FixStatus::Live);
            }
            for row in survey.report.verdicts.iter_mut().filter(|row| row.verdict == ScanVerdict::Open) {
                if finding.explains(row) && !finding.fates.contains_key(&row.id) {
                    row.next = row.next.take().map(|upgrade| {
                        format!("run `sudo suture fix {}`, or {upgrade}", self.target.unwrap_or(&row.process))
                    });
                }
            }
            finding.refused_before = finding.records.reasons();
            finding.refused_before.retain(|id, _| !finding.fates.contains_key(id));
            survey.updates.push(finding);
        }
        survey.restarts = self.offers(&survey);
        Ok(survey)
    }

    fn finding(&self, update: Update, running: &[Running], keeper: &Keeper) -> Finding {
        let concerned = || running.iter().filter(|own| update.concerns(&own.service));
        let processes = daemons::by_name(&concerned().flat_map(|own| own.pids.clone()).collect::<Vec<_>>());
        let files = concerned().filter(|own| !own.in_container).flat_map(|own| &own.service.files);
        let is_offered = |step: &Step| step.from.ecosystem.is_package() && step.unavailable.is_none();
        let packages = files
            .filter(|file| {
                update.steps_of(&file.build).any(is_offered) && file.replaced_by.as_ref() != Some(&update.to)
            })
            .filter_map(|file| Some(file.package()?.name.clone()))
            .collect();
        let has_jar = update.targets.iter().any(Target::is_jar);
        let jvms: Vec<_> = processes.values().flatten().copied().filter(|_| has_jar).collect();
        let records = Records::of_machine(&update, self.sources, &jvms);
        let (fates, refused_before, missing_tools, is_retried) = Default::default();
        let kept = keeper.record_of(&update);
        let (tests, ports) = kept.map_or_default(|kept| (kept.tests.clone(), kept.ports.clone()));
        let mut finding = Finding {
            recipes: crate::recipes::used(&update, self.sources),
            tests,
            ports,
            update,
            processes,
            packages,
            fates,
            refused_before,
            missing_tools,
            records,
            is_retried,
        };
        let member = finding
            .processes
            .iter()
            .find(|(name, pids)| !self.members && daemons::is_member(name, pids, running));
        let grouped = member.map(|(name, _)| {
            format!("{name} may be in a consensus group, whose quorum margin only `suture propose` protects; --members patches it anyway")
        });
        let mut tried = BTreeSet::new();
        for (target, step) in finding
            .update
            .targets
            .iter()
            .flat_map(|target| target.steps.iter().map(move |step| (target, step)))
        {
            let of_cpu = suture_host::processes::CPU_OBSTACLE.filter(|_| !target.is_jar()).map(str::to_owned);
            let of_program = of_cpu.or_else(|| unsupported_go(target, running));
            match of_program.or(obstacle(target, step, self.sources)).or(grouped.clone()) {
                Some(why) => merge(&mut finding.fates, step.all(&FixStatus::Open(why))),
                None => {
                    for id in &step.holes {
                        match step.needs_restart(id) {
                            Some(why) => {
                                merge(&mut finding.fates, [(id.clone(), FixStatus::Open(why))].into());
                            }
                            None => tried.extend([id.clone()]),
                        }
                    }
                }
            }
        }
        finding.fates.retain(|id, _| !tried.contains(id));
        if let Some(fates) = keeper.in_force(&finding.update, finding.processes.values().flatten()) {
            finding.fates = fates;
            let known = finding.records.conclusive().filter(|_| !self.again);
            for id in tried
                .iter()
                .filter(|id| matches!(kept.and_then(|kept| kept.fates.get(*id)), Some(FixStatus::Open(_))))
            {
                match known.as_ref().map(|known| known.get(id)) {
                    Some(Some(open @ FixStatus::Open(_))) => {
                        drop(finding.fates.insert(id.clone(), open.clone()));
                    }
                    Some(_) => {}
                    None if self.restarts && !self.again && finding.records.has_same_inputs() => {}
                    None => {
                        finding.fates.remove(id);
                        finding.is_retried = true;
                    }
                }
            }
        } else if let Some(known) = finding.records.without_patch().filter(|_| !self.again && kept.is_none())
        {
            finding.fates.extend(known.into_iter().filter(|(id, _)| tried.contains(id)));
        } else if !tried.is_empty() && kept.is_none() {
            finding.missing_tools = MissingTools::to_build(&finding.update, self.sources);
            if let Some(why) =
                finding.missing_tools.obstacle().or_else(|| unusable_go(&finding.update, running))
            {
                finding.fates.extend(tried.into_iter().map(|id| (id, FixStatus::Open(why.clone()))));
            }
        }
        finding
    }

    /// Refuses a machine whose policy asks for a review.
    pub fn require_ungoverned() -> Result<(), Failure> {
        trust_dir::find(None).map_or(Ok(()), |directory| {
            Err(Failure::refused("this machine accepts only reviewed patches")
                .why(&format!("it has the trust root `{}`", directory.display()))
                .help("`suture propose` makes one, and `suture fix --dry-run` lists the vulnerabilities"))
        })
    }
}

/// Takes back the patches that a word names, or all. Returns their titles.
pub fn undo(target: Option<&str>, is_dry: bool, progress: &dyn Progress) -> Result<Vec<String>, Failure> {
    require_root("fix")?;
    if is_dry { Keeper::read() } else { Keeper::locked(progress) }?.remove(target, is_dry, progress)
}
