//! Offers a full update for what stays open in a daemon, and restarts it on request.

use std::collections::BTreeSet;

use serde::Serialize;
use suture_fleet_api::scan::ScanVerdict;
use suture_fleet_api::software::Ecosystem;
use suture_host::audit::act::INTERRUPTED;
use suture_host::engine::update::units;
use suture_host::software::{self, Running};
use suture_host::{Failure, processes};
use suture_proposal::daemons::{rule, update_key};
use suture_proposal::restart::{Constraints, ECOSYSTEMS, Planner, daemon};
use suture_proposal::update::{FixStatus, FixStatuses, Update};
use suture_proposal::{Authorship, marks};
use toml::Table;

use super::selection::chosen;
use super::{Request, Survey, installed};
use crate::Progress;
use crate::machine::{daemons, footprint};
use crate::patches::make::Maker;
use crate::patches::{reason, rehearse};
use crate::scan::Data;
use crate::updates::Remade;

/// The full update of one daemon.
#[derive(Serialize)]
pub struct Restart {
    /// The name of the daemon.
    pub daemon: String,
    /// Its processes before the restart.
    pub pids: Vec<i32>,
    /// The new versions. It has no targets if none closes anything.
    pub update: Update,
    /// What it does about each open vulnerability.
    pub fates: FixStatuses,
    /// Why only its probation has judged the new version, if so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_rehearsed: Option<String>,
    /// How far it is.
    #[serde(flatten)]
    pub state: RestartState,
}

/// How far a restart is.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "state", content = "why")]
pub enum RestartState {
    /// No version that it may take closes anything.
    Useless,
    /// It waits for the user's request.
    Offered,
    /// The daemon runs the new versions.
    Done,
    /// It doesn't, for this reason.
    Failed(String),
}

impl Restart {
    fn new(running: &Running, planner: &Planner<'_>, (update, mut fates): (Update, FixStatuses)) -> Self {
        fates.retain(|id, _| planner.open.contains(id));
        let state = if update.targets.is_empty() { RestartState::Useless } else { RestartState::Offered };
        Self {
            daemon: daemon(&running.service),
            pids: running.pids.clone(),
            update,
            fates,
            not_rehearsed: None,
            state,
        }
    }
}

impl Request<'_> {
    /// A process that serves no port, such as a login shell, counts only if the user has named it.
    fn planned<'s>(&self, survey: &'s Survey) -> Vec<(&'s Running, Planner<'s>, Restart)> {
        let (named, mut all) = (self.target.map_or_default(chosen), Vec::new());
        for running @ Running { service, pids, .. } in
            survey.running.iter().filter(|running| !running.in_container)
        {
            let has_one = |others: &[i32]| others.iter().any(|pid| pids.contains(pid));
            let is_meant = || if named.is_empty() { daemons::serves(pids) } else { has_one(&named) };
            let patched = survey
                .patched
                .iter()
                .filter(|(build, _)| service.files.iter().any(|file| file.build == *build));
            // A program is rebuilt only if its twin can be proven.
            let is_rebuilt = |own: &Ecosystem| matches!(own, Ecosystem::Go | Ecosystem::Cargo);
            for ecosystem in
                ECOSYSTEMS.into_iter().filter(|own| processes::CPU_OBSTACLE.is_none() || !is_rebuilt(own))
            {
                let rows = survey.report.verdicts.iter().filter(|row| {
                    row.verdict == ScanVerdict::Open
                        && row.component.ecosystem == ecosystem
                        && has_one(&row.pids)
                });
                let open: BTreeSet<_> = rows.map(|row| row.id.clone()).collect();
                if !open.is_empty() && is_meant() {
                    let (advisories, updates, patched) = (
                        &survey.advisories,
                        &survey.offered,
                        patched.clone().map(|(_, id)| id.clone()).collect(),
                    );
                    let mut planner = Planner {
                        service,
                        ecosystem,
                        advisories,
                        updates,
                        rebuilds: &survey.rebuilds,
                        open,
                        patched,
                        leaves_line: self.sources.new_releases,
                        newest: [].into(),
                    };
                    if self.restarts {
                        crate::updates::look_ahead(&mut planner);
                    }
                    let restart = Restart::new(running, &planner, planner.plan(&Constraints::default()));
                    all.extend((!restart.fates.is_empty()).then_some((running, planner, restart)));
                }
            }
        }
        all
    }

    pub(super) fn offers(&self, survey: &Survey) -> Vec<Restart> {
        self.planned(survey).into_iter().map(|(.., restart)| restart).collect()
    }

    /// Carries out the offered restarts, one after the other. `command` takes the place of systemd.
    pub fn restart(
        &self,
        survey: &mut Survey,
        command: Option<&str>,
        progress: &dyn Progress,
    ) -> Result<(), Failure> {
        let _lock = footprint::lock_to_install(progress)?;
        let (mut planned, mut ready) = (self.planned(survey), Vec::new());
        let offered = planned
            .iter_mut()
            .filter(|(.., restart)| restart.state == RestartState::Offered)
            .collect::<Vec<_>>();
        if command.is_some() && offered.iter().any(|(running, ..)| running.pids != offered[0].0.pids) {
            return Err(Failure::usage("several daemons need a restart, and --restart-with is for one")
                .help("name that one by its pid"));
        }
        // All are made first: the way back of a shared library may be the installed package.
        for (running, planner, restart) in offered {
            let rule = self.rule(running, &restart.update, &survey.running, command).map_err(Failure::usage);
            match rule.and_then(|rule| Ok((rule, self.bundle(running, planner, restart, progress)?))) {
                Ok((rule, bundle)) => ready.extend(bundle.map(|bundle| (restart, rule, bundle))),
                Err(failure) if failure.code == INTERRUPTED => return Err(failure),
                Err(failure) => restart.state = RestartState::Failed(reason(&failure)),
            }
        }
        let mut has_failed = false;
        for (restart, rule, bundle) in ready {
            let result = if has_failed {
                Err("it was not tried, because an earlier restart has failed".to_owned())
            } else {
                progress.step(&format!(
                    "restarting {}, and watching it for {:?}",
                    restart.daemon, self.probation
                ));
                installed::install(&restart.update.subject, rule, &bundle)
            };
            has_failed = result.is_err();
            restart.state = result.map_or_else(RestartState::Failed, |()| RestartState::Done);
        }
        survey.restarts = planned.into_iter().map(|(.., restart)| restart).collect();
        survey.running = survey.scope.running()?;
        survey.look(self.sources, Data::Cached, progress)?;
        survey.settle_restarts();
        Ok(())
    }

    /// The `[[patch]]` that selects a daemon, checks it and restarts it.
    fn rule(
        &self,
        running: &Running,
        update: &Update,
        all: &[Running],
        command: Option<&str>,
    ) -> Result<Table, String> {
        let described = daemons::describe(&running.service.name, &running.pids);
        if daemons::is_member(&running.service.name, &running.pids, all)
            && (!self.members || running.pids.len() > 1)
        {
            return Err("it may be in a consensus group, whose quorum margin only `suture propose` protects; --members restarts a single member anyway".to_owned());
        }
        let mut rule = rule("*", &[described]);
        rule.extend([
            update_key(command),
            ("probation".to_owned(), format!("{}ms", self.probation.as_millis()).into()),
        ]);
        // The rule chooses by name, so it also reaches the processes outside the scope.
        let alike = || {
            let named = daemons::by_name(&processes::all().ok()?).remove(&running.service.name)?;
            let others: Vec<_> = named.into_iter().filter(|pid| !running.pids.contains(pid)).collect();
            software::services(&others).into_iter().find(|other| update.concerns(&other.service))
        };
        if command.is_none() {
            rule.remove("names");
            let units = units(&running.pids)
                .map_err(|why| format!("{why}; say how it restarts, with --restart-with COMMAND"))?;
            rule.insert("units".to_owned(), units.into());
        } else if let Some(other) = alike() {
            return Err(format!(
                "process {} has the same name and some of its files; give each a systemd unit",
                other.pids[0]
            ));
        }
        Ok(rule)
    }

    /// Also corrects the offer, since some versions may not exist or not fit.
    fn bundle(
        &self,
        running: &Running,
        planner: &Planner<'_>,
        restart: &mut Restart,
        progress: &dyn Progress,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let (sources, local) = (self.sources, std::slice::from_ref(running));
        let maker = Maker {
            sources,
            marks: marks::of(&restart.update, self.members),
            local,
            is_reviewed: false,
            progress,
        };
        let Remade { update, made, .. } = maker.restart(planner)?;
        for (id, known) in &update.introduces {
            progress.note(&format!("the update introduces {id}: {}", known.title));
        }
        *restart = Restart::new(running, planner, (update, made.fates.clone()));
        if made.deltas.is_empty() {
            return Ok(None);
        }
        let authorship = Authorship { by: "root", in_group: self.members, ..Authorship::default() };
        let bundle = made.bundle(&restart.update, &[], authorship).map_err(Failure::unexpected)?;
        match rehearse::restart(&bundle, &restart.update, &running.service, sources, progress) {
            // The old version fails there too, so only the probation can judge the new one.
            Err(failure) if failure.code == rehearse::NOT_DERIVABLE => {
                progress.note(&reason(&failure));
                restart.not_rehearsed = Some(reason(&failure));
            }
            result => result?.0.failure().map_or(Ok(()), |why| Err(Failure::refused(why)))?,
        }
        Ok(Some(bundle))
    }
}

impl Survey {
    /// A restart has closed what no process has any more.
    fn settle_restarts(&mut self) {
        let done: Vec<_> =
            self.restarts.iter().filter(|restart| restart.state == RestartState::Done).collect();
        for finding in &mut self.updates {
            if done.iter().all(|restart| restart.update.builds().is_disjoint(&finding.update.builds())) {
                continue;
            }
            for (id, status) in
                finding.fates.iter_mut().filter(|(_, status)| **status != FixStatus::NotInProgram)
            {
                match self.report.verdicts.iter().find(|row| row.id == *id).map(|row| &row.verdict) {
                    None | Some(ScanVerdict::NotAffected(_)) => *status = FixStatus::Restart,
                    Some(ScanVerdict::Open) if *status == FixStatus::Live => {
                        *status = FixStatus::Open("the restarted process has no patch for it".to_owned());
                    }
                    Some(_) => {}
                }
            }
            finding.packages.clear();
        }
    }
}
