//! What the packages of all distributions share: advisories by release, backports, and advice.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::profile::{PackageManager, Profile};
use suture_fleet_api::scan::{ComponentFinding, Impact};
use suture_fleet_api::software::{Component, Gap, LoadedFile, Packager};
use suture_identify::packages::host;
use suture_proposal::advisories::{Advised, Matches};
use suture_proposal::update::Step;

use super::{Lookup, Registry, debian, rpm};

const ACCEPT: &str = "check it with another scanner, and accept the gap in /etc/suture/scan.toml";

/// The package manager of this machine, as one scan sees it.
#[derive(Default)]
pub(crate) struct Archives {
    pub(super) release: String,
    manager: Option<PackageManager>,
    pub(super) apt: debian::AptLists,
    pub(super) dnf: rpm::Repositories,
}

impl Archives {
    /// Begins a scan. The machine may have been upgraded since the last one.
    pub(crate) fn detect(&mut self) {
        (self.release, self.manager) = (host::release(), host::manager());
    }

    /// Whether they have the updates for a package of a release.
    pub(crate) fn serve(&self, package: &Component, profile: Profile<'_>) -> bool {
        self.manager.is_some()
            && self.manager == package.ecosystem.manager()
            && self.release == profile.release
    }

    /// Why they don't.
    pub(super) fn absence(&self, profile: Profile<'_>) -> String {
        if self.release == profile.release {
            "this machine has no package manager".to_owned()
        } else {
            format!(
                "the package is of `{}`, and this machine has the archives of `{}`",
                profile.release, self.release
            )
        }
    }
}

/// Whether the record of a package shows that a known distribution has made it.
pub(super) fn is_of_distribution(component: &Component, file: &LoadedFile, profile: Profile<'_>) -> bool {
    component.ecosystem.is_package() && profile.manager().is_some() && file.packager.is_none()
}

/// The gap of a package whose distribution or release is unknown.
pub(crate) fn unknown_release(package: &Component, profile: Profile<'_>) -> Option<Gap> {
    let subject = if profile.release.is_empty() { "/etc/os-release" } else { profile.release };
    let reason = "Suture doesn't know this distribution or release, so it has no advisories for its packages";
    (package.ecosystem.is_package() && package.ecosystem.manager() != profile.manager())
        .then(|| Gap::new(subject, reason, format!("upgrade Suture, or {ACCEPT}")))
}

/// What the advisories of its release say about a package. They don't cover a vendor's package of the same name.
pub(super) fn advised(package: &Component, file: &LoadedFile, lookup: &Lookup<'_>) -> Advised {
    let ecosystem = lookup.profile.osv_ecosystem().filter(|_| file.packager != Some(Packager::Vendor));
    ecosystem.map_or_default(|ecosystem| lookup.advisories.of_package(&ecosystem, package, file))
}

/// Judges a package for which this machine has no archive. `unavailable` says why it can't get an update.
pub(super) fn by_advisories(
    registry: &dyn Registry,
    (package, file): (&Component, &LoadedFile),
    lookup: &Lookup<'_>,
    unavailable: &str,
) -> Matches {
    let mut advised = advised(package, file, lookup);
    // Many libraries of a distribution have never had an advisory, and their records don't always name it.
    if lookup.has_advisories
        && file.packager.is_some()
        && !advised.is_tracked()
        && !file.name().contains(".so")
    {
        let reason = "neither its record nor an advisory shows that the distribution maintains the package";
        advised.gaps.push(Gap::new(&package.name, reason, ACCEPT));
    }
    conclude(registry, (package, file), advised, None, unavailable)
}

/// The findings of a package, and the step to their fixes.
///
/// `update` is the version that the archives offer, with the vulnerabilities that it fixes. If it fixes none,
/// the step leads to the version that advisories name, and `unavailable` says why that can't be had.
pub(super) fn conclude(
    registry: &dyn Registry,
    (package, file): (&Component, &LoadedFile),
    Advised { impacts, gaps, .. }: Advised,
    update: Option<(String, BTreeSet<String>)>,
    unavailable: &str,
) -> Matches {
    let step = |to, holes, unavailable| Step {
        from: package.clone(),
        to: Some(to),
        holes,
        fixes: BTreeMap::new(),
        unavailable,
    };
    let advised = || {
        let fixes = || {
            impacts.iter().filter_map(
                |(id, impact)| if let Impact::FixedIn(to) = impact { Some((id, to)) } else { None },
            )
        };
        let to = fixes()
            .map(|(_, to)| to)
            .reduce(|one, other| if registry.is_later(other, one) { other } else { one })?;
        let why = match &file.replaced_by {
            Some(installed) if !registry.is_later(to, installed) => {
                "the fix is installed, and needs a restart"
            }
            _ => unavailable,
        };
        Some(step(to.clone(), fixes().map(|(id, _)| id.clone()).collect(), Some(why.to_owned())))
    };
    let offered = update.filter(|(_, holes)| !holes.is_empty()).map(|(to, holes)| step(to, holes, None));
    let steps = Vec::from_iter(offered.or_else(advised));
    let finding = |(id, impact)| ComponentFinding { id, component: package.clone(), impact };
    Matches { steps, gaps, findings: impacts.into_iter().map(finding).collect(), ..Matches::default() }
}

/// How to upgrade a package of this machine.
pub(super) fn upgrade(package: &Component, to: &str) -> String {
    match host::upgrade_command(&package.name) {
        Some(command) => format!("run `{command}`, and restart the process"),
        None => format!("install {} {to} or later, and restart the process", package.name),
    }
}

/// The vulnerabilities that the package of a file has fixed or never had, whatever the versions of its contents say.
pub(crate) fn backported(
    package: &Component,
    file: &LoadedFile,
    lookup: &Lookup<'_>,
    found: &Matches,
) -> BTreeSet<String> {
    let mut ids = advised(package, file, lookup).absent;
    ids.extend(file.changelog_cves.iter().cloned());
    ids.extend(rpm::fixed_by_errata(package, lookup));
    ids.retain(|id| found.findings.iter().all(|finding| finding.id != *id));
    ids
}

/// Marks the vulnerabilities of a linked or bundled component that a package has fixed.
pub(crate) fn credit(matches: &mut Matches, ids: &BTreeSet<String>, package: &Component) {
    for finding in matches.findings.iter_mut().filter(|finding| ids.contains(&finding.id)) {
        finding.impact =
            Impact::NotAffected(format!("the package {} {} has the fix", package.name, package.version));
    }
    keep_steps(matches, &|id| !ids.contains(id));
}

/// Keeps only what is known about some vulnerabilities.
pub(crate) fn restrict(matches: &mut Matches, is_kept: &dyn Fn(&String) -> bool) {
    matches.gaps.clear();
    matches.findings.retain(|finding| is_kept(&finding.id));
    keep_steps(matches, is_kept);
}

fn keep_steps(matches: &mut Matches, is_kept: &dyn Fn(&String) -> bool) {
    for step in &mut matches.steps {
        step.holes.retain(is_kept);
        step.fixes.retain(|id, _| is_kept(id));
    }
    matches.steps.retain(|step| !step.holes.is_empty());
}

/// Runs the command that fetches package lists as root, and returns what it has printed if it fails.
pub(super) fn refresh(program: &str, arguments: &[&str]) -> Result<(), String> {
    let sudo: &[&str] = if crate::machine::is_root() { &[] } else { &["sudo"] };
    // sudo must stay in this process group, to ask for a password.
    match std::process::Command::new("env").args(sudo).arg(program).args(arguments).output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        Err(error) => Err(error.to_string()),
    }
}
