//! Debian packages. apt's archives say which fixes are available, and advisories add what changelogs leave out.

mod archives;
mod changes;

use std::collections::BTreeMap;
use std::path::Path;

use suture_builder::{Offers, Upgrade, is_rebuild};
use suture_fleet_api::proposal::plain;
use suture_fleet_api::scan::{ComponentFinding, Impact, Vulnerability};
use suture_fleet_api::software::{Component, Ecosystem, Gap, LoadedFile};
use suture_host::Failure;
use suture_host::pipeline::{PackageFix, Subject};
use suture_identify::identifiers::Debian;
use suture_proposal::advisories::Matches;
use suture_proposal::update::Step;

pub(crate) use self::archives::Archives;
use super::{Job, Lookup, Registry, Rehearsal};
use crate::Progress;

const LOG_ITEMS_MAX: usize = 200;
/// OSV names a release by its number.
const RELEASES: [(&str, u8); 6] =
    [("buster", 10), ("bullseye", 11), ("bookworm", 12), ("trixie", 13), ("forky", 14), ("duke", 15)];

impl Registry for Debian {
    fn name(&self) -> &'static str {
        "Debian"
    }

    fn needs_advisories(&self) -> bool {
        false
    }

    fn look_up(
        &self,
        packages: &[&Component],
        archives: &mut Archives,
        refreshes: bool,
        progress: &dyn Progress,
    ) {
        if refreshes {
            archives.refresh(progress);
        }
        archives.look_up(packages.iter().map(|package| package.name.as_str()).collect());
    }

    /// The distribution knows the source of its files, and of the jars in them.
    fn answers_for_file(&self, package: &Component, release: &str, archives: &Archives) -> bool {
        archives.listing(package, release).is_ok_and(|listing| listing.is_of_distribution)
    }

    fn find_fixes(&self, package: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> Matches {
        let mut matches = Matches { gaps: lookup.archives.gaps(), ..Matches::default() };
        let listing =
            lookup.archives.listing(package, lookup.release).map_err(|gap| matches.gaps.push(gap)).ok();
        let is_of_distribution = listing.as_ref().is_none_or(|listing| listing.is_of_distribution);
        let mut impacts = BTreeMap::new();
        if is_of_distribution {
            impacts = advised(package, file, lookup, &mut matches.gaps);
        }
        let upgrade = listing.and_then(|listing| listing.upgrade);
        let newest = upgrade.as_ref().map_or(&package.version, |upgrade| &upgrade.version);
        if let Some(installed) =
            file.replaced_by.as_ref().filter(|installed| self.is_later(installed, newest))
        {
            let reason = format!("it was replaced by {} {installed}, which no archive has", package.name);
            matches.gaps.push(Gap::new(&file.path, reason, "restart the process"));
        }
        if let Some(upgrade) = upgrade {
            let waiting = Waiting { package, upgrade, is_of_distribution };
            let holes = waiting.fixes(&impacts, lookup, &mut matches);
            let to = waiting.upgrade.version;
            impacts.extend(holes.iter().map(|id| (id.clone(), Impact::FixedIn(to.clone()))));
            if !holes.is_empty() {
                matches.steps.push(Step {
                    from: package.clone(),
                    to: Some(to),
                    holes: holes.into_iter().collect(),
                    fixes: BTreeMap::new(),
                });
            }
        }
        let finding = |(id, impact)| ComponentFinding { id, component: package.clone(), impact };
        matches.findings.extend(impacts.into_iter().map(finding));
        for library in file.built_using.iter().filter(|_| is_of_distribution) {
            // Only a rebuild of the package brings the fix of a library, and a waiting one is an update or a gap.
            let ids = of_source(library, file, lookup, &mut matches.gaps).into_keys();
            matches.findings.extend(ids.map(|id| ComponentFinding {
                id,
                component: library.clone(),
                impact: Impact::Deferred,
            }));
        }
        matches
    }

    fn subject<'a>(&self, package: &'a Component, _file: &'a LoadedFile) -> &'a str {
        &package.source
    }

    fn upgrade(&self, package: &Component, _to: &str) -> String {
        format!("run `sudo apt-get install --only-upgrade {}`, and restart the process", package.name)
    }

    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        let [from, to] = [&job.from.version, job.to]
            .map(|version| version.rsplit_once('-').map_or(version, |(upstream, _)| upstream));
        (from != to && !job.sources.new_releases && !job.target.is_jar()).then(|| {
            "the update is another upstream release, which can rarely be patched live; --new-releases tries it"
                .to_owned()
        })
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        let pid = job.pid(false);
        let name = pid.is_none().then(|| format!("{}={}", job.from.name, job.from.version));
        Ok(super::package(name, &job.target.path, pid, PackageFix::Version(job.to.to_owned()), job.sources))
    }

    fn rehearsal(&self, _: &Job<'_>, _: &Path) -> Result<Option<Rehearsal>, Failure> {
        Ok(None)
    }
}

/// What Debian's advisories say about the source of a package.
fn advised(
    package: &Component,
    file: &LoadedFile,
    lookup: &Lookup<'_>,
    gaps: &mut Vec<Gap>,
) -> BTreeMap<String, Impact> {
    let version = file.source_version.clone().unwrap_or_else(|| package.version.clone());
    of_source(&Component { name: package.source.clone(), version, ..package.clone() }, file, lookup, gaps)
}

fn of_source(
    source: &Component,
    file: &LoadedFile,
    lookup: &Lookup<'_>,
    gaps: &mut Vec<Gap>,
) -> BTreeMap<String, Impact> {
    let Some((_, number)) = RELEASES.iter().find(|(codename, _)| *codename == lookup.release) else {
        return BTreeMap::new();
    };
    let mut matches = lookup.advisories.matches(&format!("Debian:{number}"), source, file);
    gaps.append(&mut matches.gaps);
    let of_release = |impact| if impact == Impact::Unfixed { Impact::Deferred } else { impact };
    matches.findings.into_iter().map(|finding| (finding.id, of_release(finding.impact))).collect()
}

/// Debian fixes a toolchain or a library without changing its upstream version, by which a linked `component` is judged.
pub(crate) fn credit_backports(
    component: &Component,
    file: &LoadedFile,
    lookup: &Lookup<'_>,
    matches: &mut Matches,
) {
    for library in file.built_using.iter().filter(|_| component.ecosystem != Ecosystem::Debian) {
        let [first, used] = ["0", &library.version].map(|version| {
            of_source(
                &Component { version: version.to_owned(), ..library.clone() },
                file,
                lookup,
                &mut Vec::new(),
            )
        });
        let upstream = library.version.rsplit_once('-').map_or(&*library.version, |(upstream, _)| upstream);
        let is_same = upstream
            .rsplit(':')
            .next()
            .is_some_and(|number| number.starts_with(component.version.trim_start_matches('v')));
        let is_fixed = |id: &String| is_same && first.contains_key(id) && !used.contains_key(id);
        for finding in matches.findings.iter_mut().filter(|finding| is_fixed(&finding.id)) {
            finding.impact =
                Impact::NotAffected(format!("Debian has fixed it in {} {}", library.name, library.version));
        }
        for step in &mut matches.steps {
            step.holes.retain(|id| !is_fixed(id));
            step.fixes.retain(|id, _| !is_fixed(id));
        }
        matches.steps.retain(|step| !step.holes.is_empty());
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
        } else if let Some(news) = lookup.archives.news(package, to, lookup.progress) {
            fixed = changes::vulnerabilities(&news);
            is_security |= changes::mention_security(&news);
            for (id, impact) in advised {
                if matches!(impact, Impact::FixedIn(version) if !Debian.is_later(version, &news.version)) {
                    fixed.entry(id.clone()).or_default();
                }
            }
            if fixed.is_empty() && !is_security && !self.is_of_distribution {
                gap("its vendor has an update, and doesn't say whether that fixes vulnerabilities");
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
