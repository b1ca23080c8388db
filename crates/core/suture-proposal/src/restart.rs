//! Chooses the versions of the full update that closes what live patches leave open in a service.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use suture_advisory::incoming::compare;
use suture_bundle::Digest;
use suture_fleet_api::proposal::plain;
use suture_fleet_api::scan::Impact;
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile, Service};
use suture_text::page::listed;

use crate::advisories::Advisories;
use crate::consensus;
use crate::update::{FixStatus, FixStatuses, Step, Target, Update, merge};

/// The ecosystems that have full updates. A service gets one update for each.
pub const ECOSYSTEMS: [Ecosystem; 4] = [Ecosystem::Go, Ecosystem::Maven, Ecosystem::Debian, Ecosystem::Rpm];

/// The inputs for one service and one ecosystem.
#[derive(Debug, Clone)]
pub struct Planner<'a> {
    /// What runs.
    pub service: &'a Service,
    /// Which of its components are updated.
    pub ecosystem: Ecosystem,
    /// The advisories of the scan.
    pub advisories: &'a Advisories,
    /// The updates of the scan, which have the versions that the distribution offers.
    pub updates: &'a [Update],
    /// What the scan has found out about Go programs from checkouts, by their build-ids.
    pub rebuilds: &'a BTreeMap<String, Rebuild>,
    /// The vulnerabilities that are open.
    pub open: BTreeSet<String>,
    /// Those that live patches close. A new file loses its patch, so it must close them too.
    pub patched: BTreeSet<String>,
    /// Whether a version may be of another release line.
    pub leaves_line: bool,
    /// For some components, the last patch release in the line of their fixes. It may repair those fixes.
    pub newest: BTreeMap<String, String>,
}

/// A Go program that was built in a checkout.
#[derive(Debug, Clone)]
pub struct Rebuild {
    /// The file, with the versions that were found.
    pub file: LoadedFile,
    /// Why published releases can't give a new build of it.
    pub obstacle: Option<String>,
}

/// What earlier attempts to make the update have shown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Constraints {
    /// Why a component can't have a version.
    pub rejected: BTreeMap<(Component, String), String>,
    /// The lowest version that others need of a component.
    pub needed: BTreeMap<Component, String>,
}

/// One component of a file, and what the update does about its vulnerabilities.
struct Change<'a> {
    file: &'a LoadedFile,
    from: Component,
    to: Option<String>,
    fates: FixStatuses,
}

/// The first two numbers of a version.
fn line(version: &str) -> Vec<&str> {
    version.trim_start_matches('v').split(['.', '-']).take(2).collect()
}

/// The name by which people know a service.
pub fn daemon(service: &Service) -> String {
    let words: Vec<_> = service.main.split(['.', '-']).collect();
    let of_class = words
        .iter()
        .find(|word| service.has(word))
        .or(words.iter().rfind(|word| word.starts_with(char::is_uppercase)))
        .or(words.first());
    plain(&format!("{:.30}", of_class.copied().filter(|word| !word.is_empty()).unwrap_or(&service.name)))
}

/// Whether the subject of a full update is that of a daemon.
pub fn is_of(subject: &str, daemon: &str) -> bool {
    subject.rsplit_once("-restart-").is_some_and(|(own, _)| own == plain(daemon))
}

impl<'a> Planner<'a> {
    /// The update, which has no targets if it would close nothing, and the fates of the ecosystem's vulnerabilities.
    pub fn plan(&self, constraints: &Constraints) -> (Update, FixStatuses) {
        let families = match self.ecosystem {
            Ecosystem::Debian | Ecosystem::Rpm => self.packages(constraints),
            Ecosystem::Maven => self.jars(constraints),
            _ => self.service.files.iter().map(|file| self.modules(file, constraints)).collect(),
        };
        let (mut targets, mut all) = (BTreeMap::new(), FixStatuses::new());
        for family in families {
            let mut fates = FixStatuses::new();
            for change in &family {
                merge(&mut fates, change.fates.clone());
            }
            let is_wanted = self.closes_any(&fates)
                || family.iter().any(|change| constraints.needed.contains_key(&change.from));
            if let Some(why) = self
                .loss(&fates)
                .or_else(|| (!is_wanted).then(|| "the update leaves its file as it is".to_owned()))
            {
                fates
                    .values_mut()
                    .filter(|status| **status == FixStatus::Restart)
                    .for_each(|status| *status = FixStatus::Open(why.clone()));
                fates.retain(|id, _| !self.patched.contains(id));
            } else {
                for Change { file, from, to, fates } in
                    family.into_iter().filter(|change| change.to.is_some())
                {
                    let blank =
                        || Target { path: file.path.clone(), build: file.build.clone(), ..Target::default() };
                    let holes = fates
                        .into_iter()
                        .filter(|(_, status)| *status == FixStatus::Restart)
                        .map(|(id, _)| id)
                        .collect();
                    targets.entry(&file.build).or_insert_with(blank).steps.push(Step {
                        from,
                        to,
                        holes,
                        fixes: BTreeMap::new(),
                        unavailable: None,
                    });
                }
            }
            merge(&mut all, fates);
        }
        (self.described(targets.into_values().filter(|_| self.closes_any(&all)).collect(), &all), all)
    }

    /// Whether an update with these fates is worth a restart.
    pub fn closes_any(&self, fates: &FixStatuses) -> bool {
        self.open.iter().any(|id| fates.get(id) == Some(&FixStatus::Restart))
    }

    /// Why replaced files with these fates would be worse off than with their live patches.
    pub fn loss(&self, fates: &FixStatuses) -> Option<String> {
        self.patched.iter().find_map(|id| match fates.get(id)? {
            FixStatus::Open(why) => {
                Some(format!("the new version would lose the live patch for {id}: {why}"))
            }
            _ => None,
        })
    }

    fn described(&self, targets: Vec<Target>, fates: &FixStatuses) -> Update {
        let steps = || targets.iter().flat_map(|target| &target.steps);
        let version = |step: &Step| {
            format!(
                "{} {}",
                step.from.name.rsplit(':').next().unwrap_or_default(),
                step.to.as_deref().unwrap_or_default()
            )
        };
        let to: BTreeSet<_> = steps().filter(|step| !step.holes.is_empty()).map(version).collect();
        let log: BTreeSet<_> =
            steps().map(|step| format!("{} replaces {}", version(step), step.from.version)).collect();
        let identity: String =
            targets.iter().map(|target| &target.build).chain(&log).map(String::as_str).collect();
        Update {
            subject: format!(
                "{}-restart-{:.6}",
                daemon(self.service),
                Digest::of(identity.as_bytes()).to_string()
            ),
            to: listed(&Vec::from_iter(to), 6),
            holes: fates.keys().map(|id| (id.clone(), self.advisories.vulnerability(id))).collect(),
            introduces: BTreeMap::new(),
            log: Vec::from_iter(log),
            targets,
        }
    }

    /// The distribution has one version of each source package.
    fn packages(&self, constraints: &Constraints) -> Vec<Vec<Change<'a>>> {
        let change = |target: &Target| {
            let step = target.steps.first().filter(|step| step.from.ecosystem == self.ecosystem)?;
            let file = self.service.files.iter().find(|file| file.build == target.build)?;
            let refusal = constraints
                .rejected
                .get(&(step.from.clone(), step.to.clone()?))
                .or(step.unavailable.as_ref());
            let fates = step.all(&refusal.cloned().map_or(FixStatus::Restart, FixStatus::Open));
            Some(Change {
                file,
                from: step.from.clone(),
                to: step.to.clone().filter(|_| refusal.is_none()),
                fates,
            })
        };
        self.updates.iter().map(|update| update.targets.iter().filter_map(change).collect()).collect()
    }

    /// Each module gets its own version, and Go's rules reconcile them.
    fn modules(&self, file: &'a LoadedFile, constraints: &Constraints) -> Vec<Change<'a>> {
        let file = self.rebuilds.get(&file.build).map_or(file, |rebuild| &rebuild.file);
        let own = file.components.iter().filter(|component| component.ecosystem == self.ecosystem);
        own.flat_map(|component| self.raised(&[(file, component.clone())], constraints)).collect()
    }

    /// Jars that one project has released together stay at one version.
    fn jars(&self, constraints: &Constraints) -> Vec<Vec<Change<'a>>> {
        let all = self
            .service
            .files
            .iter()
            .flat_map(|file| file.components.iter().map(move |component| (file, component)));
        let all: Vec<_> = all.filter(|(_, component)| component.ecosystem == Ecosystem::Maven).collect();
        // Only advisories name the group of a jar without a record. The download proves the guess for its siblings.
        let advised = |(file, component): &(&LoadedFile, &'a Component)| {
            let finding = self.advisories.findings("Maven", component, file).pop()?;
            Some((&component.version, finding.component.name.split_once(':')?.0.to_owned()))
        };
        let groups: BTreeMap<_, _> = all.iter().filter_map(advised).collect();
        let mut families = BTreeMap::<_, Vec<_>>::new();
        for member @ (file, component) in &all {
            let guess = || {
                advised(member).map(|(_, group)| group).or_else(|| groups.get(&component.version).cloned())
            };
            let name =
                component.name.starts_with(':').then(guess).flatten().unwrap_or_default() + &component.name;
            let project: Vec<_> = name
                .split(':')
                .take(1)
                .flat_map(|group| group.split('.'))
                .take(3)
                .map(str::to_owned)
                .collect();
            families
                .entry((project, &component.version))
                .or_default()
                .push((*file, Component { name, ..(*component).clone() }));
        }
        families.values().map(|members| self.raised(members, constraints)).collect()
    }

    /// Takes components with one version to the last fixed version that they may have, or to its last patch release.
    fn raised(&self, members: &[(&'a LoadedFile, Component)], constraints: &Constraints) -> Vec<Change<'a>> {
        let order =
            |one: &String, other: &String| compare(self.registry(), one, other).unwrap_or(Ordering::Equal);
        let mut to =
            members.iter().filter_map(|(_, from)| constraints.needed.get(from)).cloned().max_by(order);
        loop {
            let fixes = members.iter().flat_map(|(file, from)| {
                let versions = self.affecting(file, from, to.as_ref()).into_values().flatten();
                versions.filter(|version| self.obstacle(file, from, version, constraints).is_none())
            });
            let Some(next) =
                fixes.max_by(order).filter(|next| to.as_ref().is_none_or(|to| order(next, to).is_gt()))
            else {
                break;
            };
            to = Some(next);
        }
        let improves = |newest: &&String, to: &String| {
            let is_safe = |(file, from): &(&LoadedFile, Component)| {
                let left = self.affecting(file, from, Some(to));
                self.obstacle(file, from, newest, constraints).is_none()
                    && self.affecting(file, from, Some(newest)).keys().all(|id| left.contains_key(id))
            };
            line(newest) == line(to) && order(newest, to).is_gt() && members.iter().all(is_safe)
        };
        let newest = members.iter().find_map(|(_, from)| self.newest.get(&from.name));
        let to = to.map(|to| newest.filter(|newest| improves(newest, &to)).cloned().unwrap_or(to));
        let change = |(file, from): &(&'a LoadedFile, Component)| {
            let refusal = to.as_ref().and_then(|to| self.obstacle(file, from, to, constraints));
            let to = to.clone().filter(|_| refusal.is_none());
            let left = self.affecting(file, from, to.as_ref());
            let status = |id: &String| match left.get(id) {
                None => FixStatus::Restart,
                Some(fix) => {
                    let why = fix
                        .as_ref()
                        .and_then(|fix| self.obstacle(file, from, fix, constraints).or(refusal.clone()));
                    FixStatus::Open(
                        why.unwrap_or_else(|| format!("no version of {} has a fix yet", from.name)),
                    )
                }
            };
            let fates = self.affecting(file, from, None).keys().map(|id| (id.clone(), status(id))).collect();
            Change { file, from: from.clone(), to, fates }
        };
        members.iter().map(change).collect()
    }

    fn registry(&self) -> &'static str {
        if self.ecosystem == Ecosystem::Go { "Go" } else { "Maven" }
    }

    /// The vulnerabilities of a component, each with its fixed version. Another version may link any of its code.
    fn affecting(
        &self,
        file: &LoadedFile,
        from: &Component,
        other: Option<&String>,
    ) -> BTreeMap<String, Option<String>> {
        let unpatched =
            LoadedFile { linked: file.linked.clone().filter(|_| other.is_none()), ..LoadedFile::default() };
        let component = Component { version: other.unwrap_or(&from.version).clone(), ..from.clone() };
        let findings = self.advisories.findings(self.registry(), &component, &unpatched).into_iter();
        let affecting = findings.filter_map(|finding| match finding.impact {
            Impact::NotAffected(_) => None,
            Impact::FixedIn(to) => Some((finding.id, Some(to))),
            Impact::Unfixed | Impact::Deferred => Some((finding.id, None)),
        });
        affecting.collect()
    }

    fn obstacle(
        &self,
        file: &LoadedFile,
        from: &Component,
        to: &str,
        constraints: &Constraints,
    ) -> Option<String> {
        let (name, path) = (&from.name, &file.path);
        let is_first = file
            .components
            .first()
            .is_some_and(|first| name.ends_with(&first.name) && first.version == from.version);
        // Go's compiler checks the other modules, and Go keeps the behaviour that the main module was written for.
        let has_line = is_first || consensus::is_library(from, file);
        if let Some(package) = file.package() {
            Some(format!("{path} belongs to the package {}, whose vendor must update {name}", package.name))
        } else if self.ecosystem == Ecosystem::Maven && (!is_first || path.contains("!/")) {
            Some(format!("{name} is bundled in {path}; rebuild that with version {to}"))
        } else if self.ecosystem == Ecosystem::Go
            && self.service.files.first().is_none_or(|first| first.build != file.build)
        {
            Some(format!("{path} is a library; rebuild it with {name} {to}"))
        } else if let Some(why) = self.rebuilds.get(&file.build).and_then(|rebuild| rebuild.obstacle.as_ref())
        {
            Some(format!(
                "Suture can't build a new {}, because {why}; deploy one with {name} {to}",
                file.name()
            ))
        } else if has_line && !self.leaves_line && line(to) != line(&from.version) {
            Some(format!("{name} {to} is of another release line; --new-releases takes it"))
        } else {
            constraints.rejected.get(&(from.clone(), to.to_owned())).cloned()
        }
    }
}
