//! Makes the full update of a service, and scans its new files to see what it closes.

use suture_builder::update::release::{Order, Packed, Replacement};
use suture_bundle::dossier::Origin;
use suture_bundle::{Digest, Payload};
use suture_fleet_api::scan::Impact;
use suture_fleet_api::software::{LoadedFile, Service};
use suture_host::audit::act::INTERRUPTED;
use suture_host::pipeline::{Outcome, Subject};
use suture_host::{Failure, files};
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::restart::{Constraints, Planner};
use suture_proposal::update::{FixStatus, FixStatuses, Target, Update};

use crate::ecosystems::{Job, registry};
use crate::machine::{long_way, scratch};
use crate::patches::make::Maker;
use crate::scan::{Data, Scanner};

/// Each attempt rules out a version or raises one.
const ATTEMPTS_MAX: usize = 40;

/// A full update that has been made.
pub(crate) struct Remade {
    pub(crate) update: Update,
    /// It has no payload if no versions close anything.
    pub(crate) made: Made,
    /// The new programs and jars.
    pub(crate) files: Vec<LoadedFile>,
    /// The components in which it introduces a vulnerability, each with the version that fixes that.
    remedies: Vec<(String, String)>,
}

impl Remade {
    fn improves_on(&self, other: &Self) -> bool {
        let mut closed = other.made.fates.iter().filter(|(_, status)| **status == FixStatus::Restart);
        self.update.introduces.len() < other.update.introduces.len()
            && closed.all(|(id, status)| self.made.fates.get(id) == Some(status))
    }
}

/// Looks up the newest patch releases of the components that a restart fixes.
pub(crate) fn look_ahead(planner: &mut Planner<'_>) {
    for step in planner.plan(&Constraints::default()).0.steps().filter(|step| !step.holes.is_empty()) {
        let newest = || registry(step.from.ecosystem)?.newest_release(&step.from.name, step.to.as_ref()?);
        planner.newest.extend(newest().map(|version| (step.from.name.clone(), version)));
    }
}

impl Maker<'_> {
    /// A fixed release may require a vulnerable version of another module, which is then raised too.
    pub(crate) fn restart(&self, planner: &Planner<'_>) -> Result<Remade, Failure> {
        let mut constraints = Constraints::default();
        let mut best = self.fitting(planner, &mut constraints)?;
        let running = || planner.service.files.iter().flat_map(|file| &file.components);
        loop {
            let before = constraints.clone();
            for (name, to) in &best.remedies {
                constraints
                    .needed
                    .extend(running().find(|own| own.name == *name).map(|own| (own.clone(), to.clone())));
            }
            if planner.plan(&constraints).0.log == planner.plan(&before).0.log {
                return Ok(best);
            }
            match self.fitting(planner, &mut constraints) {
                Ok(next) if next.improves_on(&best) => best = next,
                Err(failure) if failure.code == INTERRUPTED => return Err(failure),
                _ => return Ok(best),
            }
        }
    }

    /// Tries other versions until they exist and fit together.
    fn fitting(&self, planner: &Planner<'_>, constraints: &mut Constraints) -> Result<Remade, Failure> {
        for _ in 0..ATTEMPTS_MAX {
            let ((update, fates), before) = (planner.plan(constraints), constraints.clone());
            if update.targets.is_empty() {
                return Ok(Remade {
                    update,
                    made: Made { fates, ..Made::default() },
                    files: Vec::new(),
                    remedies: Vec::new(),
                });
            }
            match self.pack(&update, &planner.service.files)? {
                (Packed::Rejected(changes), _) => constraints.rejected.extend(changes),
                (Packed::Needs(component, to), _) => constraints.needed.extend([(component, to)]),
                (Packed::Written(files), bytes) => {
                    let remade = self.judge(update, fates, files, bytes)?;
                    let futile = (!planner.closes_any(&remade.made.fates))
                        .then(|| "the new versions are vulnerable too".to_owned());
                    return planner
                        .loss(&remade.made.fates)
                        .or(futile)
                        .map_or(Ok(remade), |why| Err(Failure::usage(why)));
                }
            }
            if *constraints == before {
                break;
            }
        }
        let needed: Vec<_> =
            constraints.needed.iter().map(|(component, to)| format!("{} {to}", component.name)).collect();
        Err(Failure::usage(format!(
            "the fixed versions need {}, which can't be installed",
            needed.join(", ")
        )))
    }

    /// Makes the update of a proposal again.
    pub(crate) fn restart_again(&self, update: &Update, fates: &FixStatuses) -> Result<Remade, Failure> {
        match self.pack(update, &[])? {
            (Packed::Written(files), bytes) => self.judge(update.clone(), fates.clone(), files, bytes),
            (Packed::Rejected(mut changes), _) => {
                Err(Failure::usage(changes.pop().map_or_default(|(_, why)| why)))
            }
            (Packed::Needs(component, to), _) => {
                Err(Failure::usage(format!("the update also needs {} {to}", component.name)))
            }
        }
    }

    fn pack(&self, update: &Update, beside: &[LoadedFile]) -> Result<(Packed, Vec<u8>), Failure> {
        let replacement = |target: &Target| {
            let jobs = target
                .steps
                .iter()
                .map(|step| Job::of(target, step, self.sources))
                .collect::<Result<Vec<_>, _>>()?;
            Ok(Replacement {
                path: target.path.clone(),
                build: target.build.clone(),
                copy: jobs
                    .first()
                    .and_then(|job| job.ecosystem.update_template(&Job { local: self.local, ..*job })),
                changes: jobs.iter().map(|job| (job.from.clone(), job.to.to_owned())).collect(),
            })
        };
        let work = scratch()?;
        let output = work.path().join("full.update");
        let order = Order {
            files: update
                .targets
                .iter()
                .map(replacement)
                .collect::<Result<_, String>>()
                .map_err(Failure::usage)?,
            beside: beside.to_vec(),
            is_local: !self.local.is_empty(),
            sources: self.sources.directory.clone(),
            cache: self.sources.cache.clone(),
            none_critical: suture_proposal::marks::none_critical(self.marks),
            output: output.clone(),
        };
        self.progress.step(&format!("making the full update to {}", update.to));
        match long_way::build(Subject::Release(order), None, false, self.progress)? {
            Outcome::Release(packed @ Packed::Written(_)) => {
                Ok((packed, files::read(&output, "the full update")?))
            }
            Outcome::Release(obstacle) => Ok((obstacle, Vec::new())),
            _ => Err(Failure::unexpected("the build has given no verdict")),
        }
    }

    fn judge(
        &self,
        mut update: Update,
        mut fates: FixStatuses,
        files: Vec<LoadedFile>,
        bytes: Vec<u8>,
    ) -> Result<Remade, Failure> {
        let (_, facts) = Payload::read(&bytes)
            .map_err(|error| Failure::unexpected("the full update can't be used").why(&error))?;
        if let Some(blank) = files.iter().find(|file| file.components.is_empty()) {
            return Err(Failure::usage(format!("the new {} doesn't record its version", blank.path)));
        }
        let service = Service { files, ..Service::default() };
        let scanned = Scanner::default().scan(&[&service], self.sources, Data::Cached, self.progress);
        let findings = scanned.scan.files.values().flat_map(|file| &file.findings);
        let mut remedies = Vec::new();
        for finding in findings.filter(|finding| !matches!(finding.impact, Impact::NotAffected(_))) {
            match fates.get_mut(&finding.id) {
                Some(FixStatus::Open(_)) => {}
                Some(status) => {
                    *status = FixStatus::Open(format!(
                        "{} {} has it too",
                        finding.component.name, finding.component.version
                    ));
                }
                None => {
                    update
                        .introduces
                        .insert(finding.id.clone(), scanned.advisories.vulnerability(&finding.id));
                    if let Impact::FixedIn(to) = &finding.impact {
                        remedies.push((finding.component.name.clone(), to.clone()));
                    }
                }
            }
        }
        let digest = |text: String| Digest::of(text.as_bytes()).to_string();
        let origin = Origin {
            source_sha256: digest(update.builds().into_iter().collect()),
            patch_sha256: digest(update.log.concat()),
            unrecorded: "the published releases that the log of the change names".to_owned(),
            ..Origin::default()
        };
        let mut closed = fates.clone();
        closed.retain(|_, status| *status == FixStatus::Restart);
        let delta = Delta { bytes, facts, fixed_build: None, origin, diff: String::new(), fates: closed };
        Ok(Remade {
            update,
            made: Made { deltas: vec![delta], fates, ..Made::default() },
            files: service.files,
            remedies,
        })
    }
}
