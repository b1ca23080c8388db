//! Finds the installed files for which the distribution has updates.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::version::split_rebuild;
use crate::error::BuildError;
use crate::package::built::aliases;
use crate::package::tool;

pub(super) const USUAL_PRIORITY: i32 = 500;

/// The package and version of an installed file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Installed {
    /// Name of the package.
    pub package: String,
    /// The installed source version.
    pub version: String,
    /// The newer version in the archives, if there is one.
    pub waiting: Option<Waiting>,
}

/// A newer version in the archives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    /// The version.
    pub version: String,
    /// Whether the archive of security updates has it, or a version between it and the installed one.
    pub is_security: bool,
    /// Whether an upgrade would install it. apt's preferences can hold a security update back.
    pub is_candidate: bool,
}

/// Looks up the packages of `files`, skipping files that belong to none. It uses the current
/// package lists, which `apt-get update` refreshes.
///
/// # Errors
/// No supported package manager is installed.
pub fn installed(files: &[PathBuf]) -> Result<BTreeMap<PathBuf, Installed>, BuildError> {
    let owners = owners(files)?;
    let mut names: Vec<&str> = owners.values().map(String::as_str).collect();
    names.sort_unstable();
    names.dedup();
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let mut query = Command::new("dpkg-query");
    query.args(["-W", "-f", "${binary:Package}\\t${source:Version}\\n"]).args(&names);
    let versions = tool::query(&mut query)?;
    let versions: BTreeMap<&str, &str> = versions.lines().filter_map(|line| line.split_once('\t')).collect();
    let mut policy = Command::new("apt-cache");
    policy.arg("policy").args(names.iter().map(|name| bare(name)));
    let policy = tool::query(&mut policy)?;
    let waiting = waiting(&policy);
    let known = owners.into_iter().filter_map(|(file, package)| {
        let version = *versions.get(&*package).or_else(|| versions.get(bare(&package)))?;
        let waiting = waiting.get(bare(&package)).cloned();
        let package = bare(&package).to_owned();
        Some((file, Installed { package, version: version.to_owned(), waiting }))
    });
    Ok(known.collect())
}

/// Compares two versions as dpkg does. `None` if one is no version.
pub fn is_newer(version: &str, than: &str) -> Option<bool> {
    suture_advisory::incoming::compare("Debian", version, than).map(std::cmp::Ordering::is_gt)
}

/// A package without its architecture.
fn bare(package: &str) -> &str {
    package.split_once(':').map_or(package, |(name, _)| name)
}

/// The package that each file belongs to.
fn owners(files: &[PathBuf]) -> Result<BTreeMap<PathBuf, String>, BuildError> {
    let mut query = Command::new("dpkg-query");
    query.arg("--search").args(files.iter().flat_map(|file| aliases(file)));
    let text = tool::query(&mut query)?;
    let owners = text.lines().filter(|line| !line.starts_with("diversion ")).filter_map(|line| {
        let (packages, file) = line.split_once(": ")?;
        Some((Path::new(file), packages.split(", ").next()?))
    });
    let owners: BTreeMap<&Path, &str> = owners.collect();
    let owner = |file: &PathBuf| {
        let owner = aliases(file).iter().find_map(|file| owners.get(&**file).copied())?;
        Some((file.clone(), owner.to_owned()))
    };
    Ok(files.iter().filter_map(owner).collect())
}

/// Parses the upgrade candidates from the output of `apt-cache policy`:
///
/// ```text
/// NAME:
///   Installed: OLD
///   Candidate: NEW
///   Version table:
///      NEW 500
///         500 ARCHIVE SUITE/COMPONENT amd64 Packages
///  *** OLD 100
///         100 /var/lib/dpkg/status
/// ```
fn waiting(policy: &str) -> BTreeMap<&str, Waiting> {
    let mut found = BTreeMap::new();
    let is_name = |line: &&str| !line.starts_with(' ') && line.ends_with(':');
    let mut lines = policy.lines().peekable();
    while let Some(line) = lines.next() {
        let Some(name) = Some(line).filter(is_name).map(|line| line.trim_end_matches(':')) else { continue };
        let mut block = Vec::new();
        while let Some(line) = lines.next_if(|line| !is_name(line)) {
            block.push(line.trim());
        }
        let field = |name: &str| block.iter().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let (Some(installed), Some(candidate)) = (field("Installed:"), field("Candidate:")) else { continue };
        let table = block.iter().skip_while(|line| **line != "Version table:").skip(1);
        found.extend(choose(&newer(table.copied(), installed), candidate).map(|waiting| (name, waiting)));
    }
    found
}

/// A version in the table of `apt-cache policy`.
struct Offer<'p> {
    version: &'p str,
    priority: i32,
    is_security: bool,
}

/// The versions above the installed one, newest first. A binary-only rebuild is not an update.
fn newer<'p>(table: impl Iterator<Item = &'p str>, installed: &str) -> Vec<Offer<'p>> {
    let mut offers: Vec<Offer<'p>> = Vec::new();
    for line in table.take_while(|line| !line.starts_with("***")) {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [_, archive, suite, ..] if archive.contains(':') => {
                // A mirror's host may have any name.
                let is_security = suite.contains("security") || archive.ends_with("-security");
                if let Some(offer) = offers.last_mut() {
                    offer.is_security |= is_security;
                }
            }
            [version, priority, ..] => {
                offers.push(Offer { version, priority: priority.parse().unwrap_or(0), is_security: false });
            }
            _ => {}
        }
    }
    offers.retain(|offer| split_rebuild(offer.version).0 != split_rebuild(installed).0);
    offers
}

/// The candidate, unless a newer security update is held back. That happens under
/// `APT::Default-Release`. An archive with less than the usual priority is for another release.
fn choose(offers: &[Offer<'_>], candidate: &str) -> Option<Waiting> {
    let is_wanted = |offer: &Offer<'_>| offer.is_security && offer.priority >= USUAL_PRIORITY;
    let first = offers.iter().position(|offer| offer.version == candidate || is_wanted(offer))?;
    let version = offers[first].version;
    let is_security = offers[first..].iter().any(|offer| offer.is_security);
    Some(Waiting { version: version.to_owned(), is_security, is_candidate: version == candidate })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_upgrade_would_install() {
        let policy = "bash:\n  Installed: 5.2-2+b8\n  Candidate: 5.2-2+b13\n  Version table:\n     5.2-2+b13 500\n        \
            500 http://one/debian bookworm/main amd64 Packages\n *** 5.2-2+b8 100\n        100 /var/lib/dpkg/status\n\
            libc6:\n  Installed: 2.36\n  Candidate: 2.36\n  Version table:\n *** 2.36 500\n        \
            500 http://one/debian-security bookworm-security/main amd64 Packages\n        100 /var/lib/dpkg/status\n\
            libssl3:\n  Installed: 3.0.1\n  Candidate: 3.0.2\n  Version table:\n     3.0.2 500\n        \
            500 http://one/debian-security bookworm-security/main amd64 Packages\n *** 3.0.1 100\n        100 /var/lib/dpkg/status\n";
        let waiting = waiting(policy);
        assert_eq!(waiting.keys().copied().collect::<Vec<_>>(), ["libssl3"]);
        assert_eq!(
            waiting["libssl3"],
            Waiting { version: "3.0.2".into(), is_security: true, is_candidate: true }
        );
    }

    #[test]
    fn a_security_update_is_seen_behind_other_versions() {
        let (main, security) = ("http://security.example/debian stable", "http://one/debian stable-security");
        for (candidate, newer, wanted) in [
            ("1:3", &[("1:3 500", main), ("1:2 500", security)][..], Some(("1:3", true, true))),
            ("1:3", &[("1:3 500 (phased 10%)", main), ("1:2 500", main)], Some(("1:3", false, true))),
            ("1:2", &[("1:3 500", security), ("1:2 990", main)], Some(("1:3", true, false))),
            ("1:1", &[("1:2 500", security)], Some(("1:2", true, false))),
            ("1:2", &[("1:9 100", security), ("1:2 500", main)], Some(("1:2", false, true))),
            ("1:1+b1", &[("1:1+b1 500", security)], None),
        ] {
            let all = newer.iter().copied().chain([("*** 1:1 500", security), ("1:0 500", security)]);
            let table: Vec<String> = all
                .map(|(version, archive)| format!(" {version}\n   500 {archive}/main amd64 Packages\n"))
                .collect();
            let policy = format!(
                "p:\n  Installed: 1:1\n  Candidate: {candidate}\n  Version table:\n{}",
                table.concat()
            );
            let waiting = waiting(&policy);
            let found =
                waiting.get("p").map(|found| (&*found.version, found.is_security, found.is_candidate));
            assert_eq!(found, wanted, "{policy}");
        }
    }
}
