//! Matches a package against the advisories of its distribution.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use suture_advisory::incoming::{FixLink, Standing, compare};
use suture_fleet_api::scan::Impact;
use suture_fleet_api::software::{Component, Ecosystem, Gap, LoadedFile};

use super::Advisories;

/// What the advisories of a release say about one version of a package.
#[derive(Debug, Default)]
pub struct Advised {
    /// The vulnerabilities that it has.
    pub impacts: BTreeMap<String, Impact>,
    /// The vulnerabilities that only other versions have.
    pub absent: BTreeSet<String>,
    /// The advisories that can't be applied.
    pub gaps: Vec<Gap>,
}

impl Advised {
    /// Whether any advisory is about the package, which shows that the distribution tracks it.
    pub fn is_tracked(&self) -> bool {
        !(self.impacts.is_empty() && self.absent.is_empty() && self.gaps.is_empty())
    }

    /// Notes that a later version has a fix. Of several versions, the last has the whole fix.
    pub fn add_fix(&mut self, ecosystem: &str, id: &str, to: &str) {
        let is_known = matches!(self.impacts.get(id), Some(Impact::FixedIn(known)) if compare(ecosystem, known, to) != Some(Ordering::Less));
        if !is_known {
            self.impacts.insert(id.to_owned(), Impact::FixedIn(to.to_owned()));
        }
        self.absent.remove(id);
    }
}

impl Advisories {
    /// The links to the fix of a vulnerability in the advisories of a source package.
    pub fn links(&self, source: &str, id: &str) -> Vec<FixLink> {
        let entries = self.entries.get(&Self::key(source)).into_iter().flatten();
        let own = entries.filter(|entry| entry.ids.iter().any(|own| own == id));
        let mut links = Vec::new();
        for link in own.flat_map(|entry| entry.commits.iter().flatten()) {
            if !links.contains(link) {
                links.push(link.clone());
            }
        }
        links
    }

    /// Judges the package of a file by the advisories of a release, whose `ecosystem` in OSV is given.
    pub fn of_package(&self, ecosystem: &str, package: &Component, file: &LoadedFile) -> Advised {
        let is_rpm = package.ecosystem == Ecosystem::Rpm;
        // The name of the source stands for all its packages. Errata and Wolfi may name single packages too.
        let mut names = vec![(&package.source, file.source_version.as_ref().unwrap_or(&package.version))];
        if package.ecosystem != Ecosystem::Debian && package.name != package.source {
            names.push((&package.name, &package.version));
        }
        let mut advised = Advised::default();
        for (name, version) in names {
            for entry in self.entries.get(&Self::key(name)).into_iter().flatten() {
                let fix = entry.package.any_fix();
                if !entry.package.may_be_of(ecosystem, name)
                    || is_rpm && fix.is_some_and(|fix| !is_of_stream(fix, version, file.stream.as_deref()))
                {
                    continue;
                }
                // A source has no recorded epoch, and some errata leave theirs out. The other numbers decide then.
                let borrows_epoch = |fix: &&str| is_rpm && (*name != package.name || !fix.contains(':'));
                let borrowed = fix.filter(borrows_epoch).map(|fix| with_epoch_of(fix, version));
                let standing = entry.package.standing(borrowed.as_ref().unwrap_or(version));
                for id in &entry.ids {
                    match &standing {
                        Ok(Standing::Unaffected) => drop(advised.absent.insert(id.clone())),
                        Ok(Standing::Unfixed) => {
                            advised.impacts.entry(id.clone()).or_insert(Impact::Deferred);
                        }
                        Ok(Standing::FixedIn(to)) if borrowed.is_some() => {
                            advised.add_fix(ecosystem, id, &with_epoch_of(version, to));
                        }
                        Ok(Standing::FixedIn(to)) => {
                            advised.add_fix(ecosystem, id, to.strip_prefix("0:").unwrap_or(to));
                        }
                        Err(why) => advised.gaps.push(Gap::new(
                            &entry.advisory,
                            format!("the advisory can't be applied to {name}: {why}"),
                            "read the advisory, and correct or accept it",
                        )),
                    }
                }
            }
        }
        advised.absent.retain(|id| !advised.impacts.contains_key(id));
        advised
    }
}

/// `version` with the epoch of `other` in place of its own.
fn with_epoch_of(other: &str, version: &str) -> String {
    let rest = version.split_once(':').map_or(version, |(_, rest)| rest);
    other.split_once(':').map_or_else(|| rest.to_owned(), |(epoch, _)| format!("{epoch}:{rest}"))
}

/// Whether a fix is for the module stream of an RPM package, or like that package for none.
///
/// OSV doesn't record streams. Most are named after the first numbers of their versions, and for others each modular fix counts.
fn is_of_stream(fix: &str, version: &str, stream: Option<&str>) -> bool {
    let is_modular = |version: &str| version.contains(".module");
    let is_in = |version: &str, stream: &str| {
        with_epoch_of("", version).strip_prefix(stream).is_some_and(|rest| rest.starts_with(['.', '-']))
    };
    is_modular(fix) == is_modular(version)
        && stream.is_none_or(|stream| !is_in(version, stream) || is_in(fix, stream))
}
