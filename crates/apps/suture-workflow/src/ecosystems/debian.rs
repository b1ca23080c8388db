//! The packages of Debian and Ubuntu. apt's archives have the fixes, and advisories add what changelogs leave out.

mod archives;
mod changes;

use std::collections::BTreeMap;
use std::path::Path;

use suture_builder::{Offers, Upgrade, is_rebuild};
use suture_fleet_api::profile::Profile;
use suture_fleet_api::proposal::plain;
use suture_fleet_api::scan::{ComponentFinding, Impact, Vulnerability};
use suture_fleet_api::software::{Component, Gap, LoadedFile};
use suture_host::Failure;
use suture_host::pipeline::{PackageFix, Subject};
use suture_identify::debian::version::upstream;
use suture_identify::identifiers::Debian;
use suture_proposal::advisories::{Advised, Matches};

pub(super) use self::archives::AptLists;
use super::packages::{self, Archives};
use super::{Job, Lookup, Registry, Rehearsal};
use crate::Progress;

const LOG_ITEMS_MAX: usize = 200;

impl Registry for Debian {
    fn name(&self) -> &'static str {
        "Debian"
    }

    fn needs_advisories(
        &self,
        package: &Component,
        _: &LoadedFile,
        profile: Profile<'_>,
        archives: &Archives,
    ) -> bool {
        !archives.serve(package, profile)
    }

    fn look_up(
        &self,
        packages: &[&Component],
        archives: &mut Archives,
        refreshes: bool,
        progress: &dyn Progress,
    ) {
        if refreshes {
            archives.apt.refresh(progress);
        }
        let names = packages.iter().map(|package| package.name.as_str()).collect();
        archives.apt.look_up(Profile::of(&archives.release).codename(), names);
    }

    /// The distribution knows the source of its files, and of the jars in them.
    fn answers_for_file(
        &self,
        package: &Component,
        file: &LoadedFile,
        profile: Profile<'_>,
        archives: &Archives,
    ) -> bool {
        if archives.serve(package, profile) {
            archives.apt.listing(package).is_ok_and(|listing| listing.is_of_distribution)
        } else {
            packages::is_of_distribution(package, file, profile)
        }
    }

    fn find_fixes(&self, package: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> Matches {
        let (mut matches, is_of_distribution) = if lookup.archives.serve(package, lookup.profile) {
            by_archives(package, file, lookup)
        } else {
            (
                packages::by_advisories(
                    self,
                    (package, file),
                    lookup,
                    &lookup.archives.absence(lookup.profile),
                ),
                true,
            )
        };
        for library in file.built_using.iter().filter(|_| is_of_distribution) {
            // Only a rebuild of the package brings the fix of a library, and a waiting one is an update or a gap.
            let Advised { impacts, mut gaps, .. } =
                packages::advised(library, &LoadedFile::default(), lookup);
            matches.gaps.append(&mut gaps);
            matches.findings.extend(impacts.into_keys().map(|id| ComponentFinding {
                id,
                component: library.clone(),
                impact: Impact::Deferred,
            }));
        }
        matches
    }

    fn upgrade(&self, package: &Component, to: &str) -> String {
        let pro = if is_of_pro(to) { "enable Ubuntu Pro's archives, " } else { "" };
        format!("{pro}{}", packages::upgrade(package, to))
    }

    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        if let Some(why) = &job.step.unavailable {
            return Some(why.clone());
        }
        (!tries_whole(job) && job.step.fixes.is_empty()).then(|| {
            "the update is another upstream release, and no commit of its fixes is known; --new-releases tries it whole"
                .to_owned()
        })
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        let pid = job.pid(false);
        let name = pid.is_none().then(|| format!("{}={}", job.from.name, job.from.version));
        // Debian marks a release that it has repacked, as in `1.2+dfsg`.
        let release = |version| upstream(version).split(['+', '~']).next().unwrap_or_default().to_owned();
        let fix = PackageFix::Update {
            version: job.to.to_owned(),
            fixes: job.step.fixes.clone(),
            releases: [&job.from.version, job.to].map(release),
            tries_whole: tries_whole(job),
        };
        Ok(super::package(name, &job.target.path, pid, fix, job.sources))
    }

    fn rehearsal(&self, _: &Job<'_>, _: &Path) -> Result<Option<Rehearsal>, Failure> {
        Ok(None)
    }
}

/// Another upstream release can rarely be patched live as a whole.
fn tries_whole(job: &Job<'_>) -> bool {
    !job.step.is_new_release() || job.sources.new_releases || job.target.is_jar()
}

/// Whether a version is published only in Ubuntu Pro's archives.
fn is_of_pro(version: &str) -> bool {
    version.contains("~esm") || version.contains("+esm")
}

/// Judges a package of this machine's release. Also returns whether it may be the distribution's.
fn by_archives(package: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> (Matches, bool) {
    let mut remarks = Matches { gaps: lookup.archives.apt.gaps(), ..Matches::default() };
    let listing = lookup.archives.apt.listing(package).map_err(|gap| remarks.gaps.push(gap)).ok();
    let is_of_distribution = listing.as_ref().is_none_or(|listing| listing.is_of_distribution);
    let mut advised =
        if is_of_distribution { packages::advised(package, file, lookup) } else { Advised::default() };
    let upgrade = listing.and_then(|listing| listing.upgrade);
    let newest = upgrade.as_ref().map_or(&package.version, |upgrade| &upgrade.version);
    if let Some(installed) = file.replaced_by.as_ref().filter(|installed| Debian.is_later(installed, newest))
    {
        let reason = format!("it was replaced by {} {installed}, which no archive has", package.name);
        remarks.gaps.push(Gap::new(&file.path, reason, "restart the process"));
    }
    let update = upgrade.map(|upgrade| {
        let waiting = Waiting { package, upgrade, is_of_distribution };
        let holes = waiting.fixes(&advised.impacts, lookup, &mut remarks);
        let to = waiting.upgrade.version;
        advised.impacts.extend(holes.iter().map(|id| (id.clone(), Impact::FixedIn(to.clone()))));
        (to, holes.into_iter().collect())
    });
    let needs_pro =
        advised.impacts.values().any(|impact| matches!(impact, Impact::FixedIn(to) if is_of_pro(to)));
    let unavailable = if needs_pro {
        "the fix is in Ubuntu Pro's archives, which this machine doesn't have"
    } else {
        "no archive of this machine has the fix"
    };
    advised.gaps.append(&mut remarks.gaps);
    let matches = packages::conclude(&Debian, (package, file), advised, update, unavailable);
    (Matches { log: remarks.log, ..matches }, is_of_distribution)
}

/// Debian fixes a toolchain or a library without changing its upstream version, by which a linked `component` is judged.
pub(crate) fn credit_backports(
    component: &Component,
    file: &LoadedFile,
    lookup: &Lookup<'_>,
    matches: &mut Matches,
) {
    for library in &file.built_using {
        if upstream(&library.version).starts_with(component.version.trim_start_matches('v')) {
            packages::credit(
                matches,
                &packages::advised(library, &LoadedFile::default(), lookup).absent,
                library,
            );
        }
    }
}

/// An update that a running package lacks.
struct Waiting<'a> {
    package: &'a Component,
    upgrade: Upgrade,
    is_of_distribution: bool,
}

impl Waiting<'_> {
    /// The ids of what it fixes. If that can't be told, `matches` gets a gap.
    fn fixes(
        &self,
        advised: &BTreeMap<String, Impact>,
        lookup: &mut Lookup<'_>,
        matches: &mut Matches,
    ) -> Vec<String> {
        let (package, to) = (self.package, &self.upgrade.version);
        let mut gap = |reason| {
            matches.gaps.push(Gap::new(
                &package.name,
                reason,
                "upgrade the package, and restart its processes",
            ));
        };
        let (mut fixed, mut is_security) = (BTreeMap::new(), self.upgrade.is_security);
        if is_rebuild(to, &package.version) {
            if !is_security && Offers::embeds_others(&package.name, to) {
                gap("it was rebuilt with newer static libraries, which may have security fixes");
            }
        } else if let Some(news) = lookup.archives.apt.news(package, to, lookup.progress) {
            fixed = changes::vulnerabilities(&news);
            is_security |= changes::mention_security(&news);
            for (id, impact) in advised {
                if matches!(impact, Impact::FixedIn(version) if !Debian.is_later(version, &news.version)) {
                    fixed.entry(id.clone()).or_default();
                }
            }
            if news.is_partial && !(lookup.has_advisories && self.is_of_distribution) {
                gap("the changelog of its update doesn't reach back to the running version");
            } else if fixed.is_empty() && !is_security && !self.is_of_distribution {
                gap("its vendor has an update, and doesn't say whether that fixes vulnerabilities");
            }
            for id in changes::partly_fixed(&news) {
                let reason = format!("the changelog of its update calls the fix of {id} partial");
                matches.gaps.push(Gap::new(&package.name, reason, "read there what else it needs"));
            }
            matches.log =
                news.items.iter().take(LOG_ITEMS_MAX).map(|(text, _)| format!("{text:.1000}")).collect();
        } else {
            gap("the changelog of its update can't be read");
        }
        if fixed.is_empty() && is_security {
            let title = "a security update whose CVEs are not known".to_owned();
            fixed.insert(
                plain(&format!("{}-{to}", package.source)),
                Vulnerability { title, ..Vulnerability::default() },
            );
        }
        for (id, described) in &fixed {
            lookup.advisories.describe(id, described.clone());
        }
        fixed.into_keys().collect()
    }
}
