//! Fetches Debian's record of a build, and finds the snapshots of the archive from that time.
//!
//! Neither service is trusted. The record only helps to make a twin, and apt checks the signature of each snapshot.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use jiff::{SignedDuration, Timestamp};

use super::archives;
use super::buildinfo::{self, BuildInfo};
use super::offers::Offers;
use super::version::{split_rebuild, without_epoch};
use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::package::distribution::{History, Origins, Package};
use crate::package::tool;

/// The variable that names a mirror of each service, and the service itself.
const RECORDS: (&str, &str) = ("SUTURE_BUILDINFO_URL", "https://buildinfos.debian.net/buildinfo-pool");
const SNAPSHOTS: (&str, &str) = ("SUTURE_SNAPSHOT_URL", "https://snapshot.debian.org/archive");
/// It uses apt's proxies, certificates and logins.
const DOWNLOADER: &str = "/usr/lib/apt/apt-helper";

/// The files that the cache keeps for one build of a package.
pub(super) struct Kept<'p> {
    package: &'p Package,
    record: PathBuf,
    /// One archive a line.
    snapshots: PathBuf,
}

impl<'p> Kept<'p> {
    pub(super) fn of(package: &'p Package, cache: &Path) -> Self {
        let record = cache.join(super::apt::KEPT).join(file_name(package));
        Self { package, snapshots: record.with_extension("snapshots"), record }
    }

    /// The user's record, or else one that was fetched.
    pub(super) fn record(&self, origins: Origins<'_>) -> Result<Option<Vec<u8>>, BuildError> {
        let fetched = || fs::read(&self.record).ok().filter(|_| origins.fetches_history);
        Ok(buildinfo::find(self.package, origins)?.or_else(fetched))
    }

    /// The snapshots that were found.
    pub(super) fn archives(&self, origins: Origins<'_>) -> Vec<String> {
        let lines = fs::read_to_string(&self.snapshots).ok().filter(|_| origins.fetches_history);
        lines.unwrap_or_default().lines().map(str::to_owned).collect()
    }

    pub(super) fn forget(self) {
        for file in [self.record, self.snapshots] {
            // It may be missing.
            let _ = fs::remove_file(file);
        }
    }

    /// Fetches what is missing. The name of a vendor's package is sent nowhere.
    pub(super) fn complete(&self, watch: &Watch, origins: Origins<'_>) -> Result<History, BuildError> {
        let (mut history, Package { name, binary_version, .. }) = (History::default(), self.package);
        let Some(codename) = archives::codename() else { return Ok(history) };
        if !Offers::read(&codename, &[name.as_str()].into())?.is_from_debian(name, binary_version) {
            return Ok(history);
        }
        let failed = || BuildError::doing("keeping the record of the build");
        let directory = suture_os::files::directory_of(&self.record);
        let scratch =
            fs::create_dir_all(directory).and_then(|()| tempfile::tempdir_in(directory)).map_err(failed())?;
        let file = scratch.path().join("download");
        if self.record(origins)?.is_none() {
            let url =
                format!("{}/{}/{}", service(RECORDS), pool(&self.package.source), file_name(self.package));
            let check = |()| {
                let origins = Origins { buildinfo: Some(&file), ..Origins::default() };
                buildinfo::find(self.package, origins).map_err(|_| "the answer is not that record".to_owned())
            };
            if let Err(why) = download(watch, &url, &file)?.and_then(check) {
                history.failure =
                    Some(format!("the record of the build can't be fetched from {}: {why}", shown(&url)));
                return Ok(history);
            }
            fs::rename(&file, &self.record).map_err(failed())?;
            history.has_grown = true;
        }
        let date = self.record(origins)?.and_then(|record| BuildInfo::parse(&record).ok()?.date);
        let Some(date) = date.filter(|_| !self.snapshots.exists()) else { return Ok(history) };
        let (server, mut found, mut refusal) = (service(SNAPSHOTS), Vec::new(), None);
        for (archive, suite) in snapshots(&self.package.version, &codename, date) {
            match download(watch, &format!("{server}/{archive}/dists/{suite}/InRelease"), &file)? {
                Ok(()) => found.push(format!("[target=Packages] {server}/{archive} {suite} main")),
                // A suite may be younger than the build.
                Err(why) if ["404", "not found", "No such file"].iter().any(|sign| why.contains(sign)) => {
                    refusal = Some(why);
                }
                Err(why) => {
                    (found, refusal) = (Vec::new(), Some(why));
                    break;
                }
            }
        }
        if found.is_empty() {
            let why = refusal.unwrap_or_default();
            history.failure =
                Some(format!("the old build dependencies can't be fetched from {}: {why}", shown(&server)));
        } else {
            let write = |to: &mut fs::File| std::io::Write::write_all(to, found.join("\n").as_bytes());
            suture_os::files::replace(&self.snapshots, write).map_err(failed())?;
            history.has_grown = true;
        }
        Ok(history)
    }
}

fn service((variable, usual): (&str, &str)) -> String {
    std::env::var(variable)
        .ok()
        .filter(|url| !url.is_empty())
        .as_deref()
        .unwrap_or(usual)
        .trim_end_matches('/')
        .to_owned()
}

/// An address without its login.
fn shown(url: &str) -> &str {
    url.rsplit('@').next().unwrap_or(url)
}

/// The inner error is apt's reason.
fn download(watch: &Watch, url: &str, to: &Path) -> Result<Result<(), String>, BuildError> {
    // apt would take an earlier file for the beginning of this one.
    let _ = fs::remove_file(to);
    let mut helper = Command::new(DOWNLOADER);
    helper.args(["-qq", "-o", "APT::Sandbox::User=root", "-o", "Acquire::Retries=1", "download-file"]);
    // With `file:`, apt would only make a link.
    helper
        .arg(url.strip_prefix("file:").map_or_else(|| url.to_owned(), |path| format!("copy:{path}")))
        .arg(to);
    let output = tool::output(watch, &mut helper)?;
    if output.status.success() {
        return Ok(Ok(()));
    }
    let said = tool::text(output);
    let reason = said.lines().find_map(|line| line.strip_prefix("E: Failed to fetch ")?.split_once(' '));
    Ok(Err(reason.map_or(&*said, |(_, reason)| reason).split_whitespace().collect::<Vec<_>>().join(" ")))
}

fn file_name(package: &Package) -> String {
    let rebuild = split_rebuild(&package.binary_version).1;
    format!("{}_{}{rebuild}_amd64.buildinfo", package.source, without_epoch(&package.version))
}

/// The directory of a source package in Debian's pools.
fn pool(source: &str) -> String {
    let prefix: String = source.chars().take(if source.starts_with("lib") { 4 } else { 1 }).collect();
    format!("{prefix}/{source}")
}

/// The archives and suites from which a build at this time took its dependencies.
///
/// The service answers with its last snapshot before a time. Debian's builders also install uploads that only the next one has.
fn snapshots(version: &str, codename: &str, date: Timestamp) -> Vec<(String, String)> {
    // An update of a release has a version such as `1.0-1+deb13u1`. All other packages were built in `unstable`.
    let is_update = ["+deb", "~deb"].iter().any(|sign| {
        version.split(sign).skip(1).any(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
    });
    let suites = if is_update {
        let [proposed, security] =
            ["proposed-updates", "security"].map(|pocket| format!("{codename}-{pocket}"));
        vec![("debian", codename.to_owned()), ("debian", proposed), ("debian-security", security)]
    } else {
        vec![("debian", "unstable".to_owned())]
    };
    let times = [date, date.checked_add(SignedDuration::from_hours(24)).unwrap_or(date)];
    let at = |time: Timestamp| {
        suites.iter().map(move |(archive, suite)| {
            (format!("{archive}/{}", time.strftime("%Y%m%dT%H%M%SZ")), suite.clone())
        })
    };
    times.into_iter().flat_map(at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_a_record() {
        let [name, source, version, binary_version] =
            ["libweb1", "libweb", "1:2.0-1", "1:2.0-1+b2"].map(str::to_owned);
        let package = Package { name, source, version, binary_version };
        assert_eq!([pool("libweb"), pool("web")], ["libw/libweb", "w/web"]);
        assert_eq!(file_name(&package), "libweb_2.0-1+b2_amd64.buildinfo");
        assert_eq!(shown("https://ann:secret@example.org/pool"), "example.org/pool");
    }

    #[test]
    fn an_update_was_built_in_its_release_and_any_other_package_in_unstable() {
        let listed = |version| {
            let all = snapshots(version, "trixie", "2024-07-31T23:00:00Z".parse().unwrap());
            all.into_iter().map(|(archive, suite)| format!("{archive} {suite}")).collect::<Vec<_>>()
        };
        assert_eq!(
            listed("3.0+debian-1"),
            ["debian/20240731T230000Z unstable", "debian/20240801T230000Z unstable"]
        );
        assert_eq!(listed("3.0-1~deb13u1")[2], "debian-security/20240731T230000Z trixie-security");
    }
}
