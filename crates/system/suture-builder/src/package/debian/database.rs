//! Asks dpkg which packages the system has, and which it had earlier.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use super::version;
use crate::error::{BuildError, PackageError};
use crate::package::built::aliases;
use crate::package::distribution::Package;
use crate::package::tool;

/// The format in which dpkg prints a [`Package`].
pub(super) const FIELDS: &str = "${Package}\\t${source:Package}\\t${source:Version}\\t${Version}\\n";

/// The package of a file, in the version that was installed at the given time, or is now.
pub(super) fn owner(file: &Path, at: Option<SystemTime>) -> Result<Package, BuildError> {
    let no_package = || PackageError::NoPackage { file: file.to_owned() };
    let owners = tool::query(Command::new("dpkg-query").arg("--search").args(aliases(file)))?;
    let line = owners.lines().find(|line| !line.contains("diversion ")).ok_or_else(no_package)?;
    let name = line.split([',', ':']).next().unwrap_or(line);
    let fields = tool::query(Command::new("dpkg-query").args(["-W", "-f", FIELDS, name]))?;
    let installed = package(&fields).ok_or_else(no_package)?;
    let Some(at) = at.and_then(|at| jiff::ZonedDateTime::try_from(at).ok()) else { return Ok(installed) };
    let log = tool::query(Command::new("sh").args(["-c", "zcat --force /var/log/dpkg.log*"]))?;
    let version = version_at(&log, &installed.name, &at.strftime("%F %T").to_string());
    let earlier =
        version.and_then(|binary| Some((version::of_source(binary, &installed)?, binary.to_owned())));
    let (version, binary_version) = earlier.ok_or_else(|| PackageError::VersionUnknown {
        file: file.to_owned(),
        package: installed.name.clone(),
    })?;
    Ok(Package { version, binary_version, ..installed })
}

/// The files of a package if that version, or any if none is named, is installed.
pub(super) fn files(name: &str, version: Option<&str>) -> Result<Option<Vec<PathBuf>>, BuildError> {
    let ask = |arguments: &[&str]| tool::query(Command::new("dpkg-query").args(arguments).args(["--", name]));
    let state = ask(&["-W", "-f", "${db:Status-Status}\\t${Version}\\n"])?;
    let mut installed = state.lines().filter_map(|line| line.strip_prefix("installed\t"));
    if !installed.any(|installed| version.is_none_or(|version| version == installed)) {
        return Ok(None);
    }
    Ok(Some(ask(&["-L"])?.lines().map(PathBuf::from).collect()))
}

/// A package, as [`FIELDS`] are printed.
pub(super) fn package(fields: &str) -> Option<Package> {
    let mut fields = fields.lines().next()?.split('\t').map(str::to_owned);
    Some(Package {
        name: fields.next()?,
        source: fields.next()?,
        version: fields.next()?,
        binary_version: fields.next()?,
    })
}

/// The version that the first upgrade since the local time `at` has replaced. Lines of the log are
/// `DATE TIME upgrade NAME:ARCHITECTURE OLD NEW`, in any order.
fn version_at<'l>(log: &'l str, package: &str, at: &str) -> Option<&'l str> {
    let upgrades = log.lines().filter_map(|line| {
        let (time, rest) = line.split_once(" upgrade ")?;
        let mut words = rest.split_whitespace();
        let is_it = words.next()?.split(':').next() == Some(package);
        is_it.then_some((time, words.next()?))
    });
    let upgrades: Vec<(&str, &str)> = upgrades.collect();
    // An upgrade that restarts a daemon may do so in the second in which it began.
    let later = upgrades.iter().filter(|(time, _)| *time > at).min();
    let (_, version) = later.or_else(|| upgrades.iter().find(|(time, _)| *time == at))?;
    Some(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_that_a_process_was_started_with() {
        let log = "2026-02-03 03:04:05 upgrade proxy:amd64 1.0-2 1.0-2+deb12u1\n\
                   2026-02-03 03:04:06 status installed proxy:amd64 1.0-2+deb12u1\n\
                   2026-01-02 03:04:05 install proxy:amd64 <none> 1.0-1\n\
                   2026-01-03 03:04:04 upgrade proxy-doc:all 0.9-1 1.0-2\n\
                   2026-01-03 03:04:05 upgrade proxy:amd64 1.0-1+b2 1.0-2\n";
        assert_eq!(version_at(log, "proxy", "2026-01-02 10:00:00"), Some("1.0-1+b2"));
        assert_eq!(version_at(log, "proxy", "2026-01-03 03:04:05"), Some("1.0-2"));
        assert_eq!(version_at(log, "proxy", "2026-02-03 03:04:05"), Some("1.0-2"));
        assert_eq!(version_at(log, "proxy", "2026-03-01 00:00:00"), None);
        assert_eq!(version_at(log, "pro", "2026-01-01 00:00:00"), None);
    }
}
