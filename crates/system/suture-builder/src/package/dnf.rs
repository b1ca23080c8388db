//! What dnf's repositories offer for RPM packages, and what their errata (`updateinfo`) say.

pub(crate) mod release;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use suture_advisory::incoming::{compare, rating};
use suture_fleet_api::profile::{PackageManager, Profile};
use suture_identify::packages::{Database, host};
use suture_os::command::{self, Leftovers};

use super::{Installed, Waiting};

const CACHE: &str = "/var/cache/dnf";
const METADATA_AGE_MAX: Duration = Duration::from_hours(48);
const TIMEOUT: Duration = Duration::from_mins(10);
/// A query uses the metadata that is there, and also sees an update that the settings hold back.
const QUERY: [&str; 5] = [
    "--cacheonly",
    "--disableexcludes=all",
    "--disableplugin=versionlock",
    "--setopt=skip_if_unavailable=True",
    "--setopt=*.skip_if_unavailable=True",
];

/// What the repositories have for one package.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Offer {
    /// Its newest version.
    pub newest: String,
    /// Whether the metadata of that version's repository was fetched within two days.
    pub is_fresh: bool,
    /// Whether `errata` is complete. dnf lists errata only for installed packages, and a repository may have none.
    pub has_errata: bool,
    /// The security fixes in all its versions.
    pub errata: Vec<Erratum>,
}

/// The fix of one vulnerability in one version of a package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Erratum {
    /// The CVE, or the id of an erratum that names none.
    pub id: String,
    /// The id of the erratum.
    pub advisory: String,
    /// Its rating, such as `high`.
    pub rating: Option<&'static str>,
    /// The version with the fix.
    pub version: String,
}

/// Whether RPM orders a version after another.
pub fn is_later(version: &str, than: &str) -> bool {
    compare("Red Hat", version, than) == Some(Ordering::Greater)
}

/// The arguments with which dnf fetches the metadata of all repositories, and fails if it can't get one.
pub fn refresh_arguments() -> Vec<&'static str> {
    let strict = ["--setopt=skip_if_unavailable=False", "--setopt=*.skip_if_unavailable=False"];
    [&["--quiet", "makecache", "--refresh"], &strict[..], Profile::of(&host::release()).options()].concat()
}

/// What the repositories offer for these packages. A package that they lack is left out.
pub fn offers(names: &BTreeSet<&str>) -> Result<BTreeMap<String, Offer>, String> {
    let mut offers = BTreeMap::<String, Offer>::new();
    if names.is_empty() {
        return Ok(offers);
    }
    let installed = installed_versions()?;
    for line in available("%{name} %{evr} %{repoid}", names.iter().copied())?.lines() {
        let [name, version, repository] = line.split(' ').collect::<Vec<_>>()[..] else { continue };
        if !names.contains(name) {
            continue;
        }
        let (offer, version) = (offers.entry(name.to_owned()).or_default(), canonical(version));
        if offer.newest.is_empty() || is_later(version, &offer.newest) {
            *offer = Offer { newest: version.to_owned(), ..Offer::default() };
        }
        if offer.newest == version {
            let (is_fresh, has_updateinfo) = cached(repository);
            offer.is_fresh |= is_fresh;
            offer.has_errata |= has_updateinfo && installed.contains_key(name);
        }
    }
    if offers.values().any(|offer| offer.has_errata) {
        let list = |options: &[&str]| {
            output(dnf().args(QUERY).args(["updateinfo", "list", "--all"]).args(options).args(names))
        };
        for (name, erratum) in errata(&list(&[])?, &list(&["--with-cve"])?) {
            if let Some(offer) = offers.get_mut(&name) {
                offer.errata.push(erratum);
            }
        }
    }
    Ok(offers)
}

/// The packages of files on a machine without apt, each with the update that dnf has for it.
pub fn installed(files: &[PathBuf]) -> BTreeMap<PathBuf, Installed> {
    let database = Database::read(Path::new("/"));
    let owners: Vec<_> =
        files.iter().filter_map(|file| Some((file, database.owner(file.to_str()?)?))).collect();
    let names = owners.iter().map(|(_, package)| package.name.as_str()).collect();
    // The verdicts that are shown beside this list have the gap if dnf fails.
    let offers = (host::manager() == Some(PackageManager::Dnf))
        .then(|| offers(&names).ok())
        .flatten()
        .unwrap_or_default();
    let described = owners.into_iter().map(|(file, package)| {
        let version = package.binary_version.clone();
        let waiting =
            offers.get(&package.name).filter(|offer| is_later(&offer.newest, &version)).map(|offer| {
                Waiting {
                    version: offer.newest.clone(),
                    is_security: offer.errata.iter().any(|erratum| is_later(&erratum.version, &version)),
                    is_candidate: true,
                }
            });
        (file.clone(), Installed { package: package.name.clone(), version, waiting })
    });
    described.collect()
}

/// A version without the epoch 0, as Suture writes it everywhere.
pub fn canonical(version: &str) -> &str {
    version.strip_prefix("0:").unwrap_or(version)
}

fn dnf() -> Command {
    let mut dnf = Command::new("dnf");
    dnf.arg("--quiet").args(Profile::of(&host::release()).options());
    dnf
}

pub(crate) fn output(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let run = command::succeed(command.env("LC_ALL", "C").env_remove("LANGUAGE"), TIMEOUT, Leftovers::Kill);
    run.map(|run| run.stdout.text()).map_err(|why| format!("`{program}` {why}"))
}

/// One line for each available package of this architecture that matches a pattern.
fn available<'a>(format: &str, patterns: impl Iterator<Item = &'a str>) -> Result<String, String> {
    let architectures = format!("--arch=noarch,{}", std::env::consts::ARCH);
    output(dnf().args(QUERY).args(["repoquery", &architectures, "--queryformat", format]).args(patterns))
}

/// By the name of each installed package.
fn installed_versions() -> Result<BTreeMap<String, String>, String> {
    let listed = output(Command::new("rpm").args([
        "--query",
        "--all",
        "--nodigest",
        "--nosignature",
        "--queryformat=%{NAME} %{EVR}\\n",
    ]))?;
    let pairs = listed.lines().filter_map(|line| line.split_once(' '));
    Ok(pairs.map(|(name, version)| (name.to_owned(), canonical(version).to_owned())).collect())
}

/// Whether the cached metadata of a repository is fresh, and whether it has errata.
fn cached(repository: &str) -> (bool, bool) {
    let entries = |directory: &Path| directory.read_dir().into_iter().flatten().flatten();
    // The directory is `ID-HASH`. An earlier address of the repository has left one too.
    let directories = entries(Path::new(CACHE)).filter(|entry| {
        entry.file_name().to_string_lossy().rsplit_once('-').is_some_and(|(id, _)| id == repository)
    });
    let states = directories.filter_map(|directory| {
        let find = |kind: &str| {
            entries(&directory.path().join("repodata"))
                .find(|file| file.file_name().to_string_lossy().contains(kind))
        };
        // dnf touches this file whenever the server confirms it.
        Some((find("primary")?.metadata().ok()?.modified().ok()?, find("updateinfo").is_some()))
    });
    states.max().map_or((false, false), |(fetched, has_updateinfo)| {
        (fetched.elapsed().unwrap_or_default() < METADATA_AGE_MAX, has_updateinfo)
    })
}

/// Joins the outputs of `dnf updateinfo list` without and with `--with-cve`. Each erratum comes with its package.
fn errata(by_advisory: &str, by_cve: &str) -> Vec<(String, Erratum)> {
    /// `[i] ID TYPE NAME-VERSION-RELEASE.ARCHITECTURE`, where the type of a security update is `SEVERITY/Sec.`.
    fn rows(text: &str) -> impl Iterator<Item = ((&str, &str), &str, Option<&str>)> {
        text.lines().filter_map(|line| {
            let ([id, kind, package] | ["i", id, kind, package]) =
                line.split_whitespace().collect::<Vec<_>>()[..]
            else {
                return None;
            };
            let stem = package.rsplit_once('.')?.0;
            let (at, _) = stem.rmatch_indices('-').nth(1)?;
            let is_id = id.len() <= 100 && id.bytes().all(|byte| byte.is_ascii_graphic());
            is_id.then(|| ((&stem[..at], canonical(&stem[at + 1..])), id, kind.strip_suffix("/Sec.")))
        })
    }
    let mut advisories = BTreeMap::new();
    for (package, id, severity) in rows(by_advisory) {
        let known = advisories.entry(package).or_insert((id, severity));
        if known.1.is_none() {
            *known = (id, severity);
        }
    }
    // An erratum for a bug may fix a vulnerability too.
    let mut all: BTreeSet<_> = rows(by_cve).filter(|(_, id, _)| id.starts_with("CVE-")).collect();
    let described: BTreeSet<_> = all.iter().map(|(package, ..)| *package).collect();
    all.extend(
        rows(by_advisory).filter(|(package, _, severity)| severity.is_some() && !described.contains(package)),
    );
    let erratum = |(package @ (name, version), id, severity): ((&str, &str), &str, Option<&str>)| {
        let advisory = advisories.get(&package).map_or(id, |(advisory, _)| advisory).to_owned();
        (
            name.to_owned(),
            Erratum {
                id: id.to_owned(),
                advisory,
                rating: severity.and_then(rating),
                version: version.to_owned(),
            },
        )
    };
    all.into_iter().map(erratum).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_security_erratum_without_a_cve_counts_by_its_own_id() {
        let advisories = "Updating Subscription Management repositories.\n\
                          i A-1 Important/Sec. a-b-1:1-1.el9.x86_64\n  A-2 bugfix a-b-1:1-2.el9.x86_64\n  \
                          A-3 Unknown/Sec. a-b-1:1-3.el9.x86_64\n  A-4 bugfix a-b-1:1-4.el9.x86_64\n";
        let cves = "i CVE-2099-0001 Important/Sec. a-b-1:1-1.el9.x86_64\n  CVE-2099-0004 bugfix a-b-1:1-4.el9.x86_64\n";
        let found = super::errata(advisories, cves).into_iter();
        let found = found.map(|(name, own)| {
            format!("{name} {} {} {} {:?}", own.version, own.id, own.advisory, own.rating)
        });
        let expected = [
            r#"a-b 1:1-1.el9 CVE-2099-0001 A-1 Some("high")"#,
            "a-b 1:1-3.el9 A-3 A-3 None",
            "a-b 1:1-4.el9 CVE-2099-0004 A-4 None",
        ];
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }
}
