//! Finds the installed files for which the distribution has updates.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::database::of_source;
use crate::error::BuildError;
use crate::package::built::aliases;
use crate::package::tool;

/// The package and version of an installed file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Installed {
    /// Name of the package.
    pub package: String,
    /// The installed source version.
    pub version: String,
    /// The version that an upgrade would install, if there is one.
    pub waiting: Option<Waiting>,
}

/// A newer version in the archives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    /// The version.
    pub version: String,
    /// Whether it comes from the archive of security updates.
    pub is_security: bool,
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
        // A binary-only rebuild has the same source version and is not an update.
        let is_newer = |waiting: &&Waiting| of_source(&waiting.version) != version;
        let waiting = waiting.get(bare(&package)).filter(is_newer).cloned();
        let package = bare(&package).to_owned();
        Some((file, Installed { package, version: version.to_owned(), waiting }))
    });
    Ok(known.collect())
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
        if installed == candidate {
            continue;
        }
        let is_version = |line: &&&str| line.trim_start_matches("*** ").split(' ').next() == Some(candidate);
        let of_candidate = block.iter().skip_while(|line| !is_version(line)).skip(1);
        // An archive line has at least four words, and a version line has fewer.
        let mut sources = of_candidate.take_while(|line| line.split_whitespace().count() > 3);
        let is_security = sources.any(|source| source.to_ascii_lowercase().contains("security"));
        found.insert(name, Waiting { version: candidate.to_owned(), is_security });
    }
    found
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
        assert_eq!(waiting.keys().copied().collect::<Vec<_>>(), ["bash", "libssl3"]);
        assert_eq!(waiting["bash"], Waiting { version: "5.2-2+b13".into(), is_security: false });
        assert_eq!(waiting["libssl3"], Waiting { version: "3.0.2".into(), is_security: true });
    }
}
