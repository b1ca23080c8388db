//! Finds the CVEs that an update names in its changelog (deb-changelog(5)).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use super::updates::{Installed, is_newer};
use super::version::of_source;
use super::{control, database};
use crate::package::distribution::Package;
use crate::package::tool;
use crate::series::{Aliases, add_line, cves};

const DOCUMENTS: &str = "usr/share/doc";
/// A native package has only the second.
const NAMES: [&str; 2] = ["changelog.Debian.gz", "changelog.gz"];
const LINKS_MAX: usize = 4;

/// The CVEs that the changelog names between the version that runs and the newest one.
///
/// `replaced_since` is the start of the process, if its `file` has been replaced. A waiting update is
/// downloaded into a temporary directory. `None` if no changelog can be had that covers both versions.
pub fn update_cves(
    file: &Path,
    installed: &Installed,
    replaced_since: Option<SystemTime>,
) -> Option<BTreeSet<String>> {
    let running = match replaced_since {
        Some(start) => database::owner(file, Some(start)).ok()?.version,
        None => installed.version.clone(),
    };
    let text = if let Some(waiting) = &installed.waiting {
        downloaded(&installed.package, &waiting.version)?
    } else {
        let documents = Path::new("/").join(DOCUMENTS).join(&installed.package);
        read(&NAMES.iter().map(|name| documents.join(name)).find(|file| file.is_file())?)?
    };
    since(&text, |version| is_newer(version, &running))
        .filter(|news| !news.is_partial)
        .map(|news| news.cves())
}

/// The entries of a changelog that an update adds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct News {
    /// The version of the source that the newest entry is for.
    pub version: String,
    /// Each item in one line, with the urgency of its entry.
    pub items: Vec<(String, String)>,
    /// Whether the changelog ends before the running version. Ubuntu's packages keep only ten entries.
    pub is_partial: bool,
}

impl News {
    /// Each item with the vulnerabilities that it names, and its urgency.
    pub fn with_ids(&self) -> Vec<(BTreeSet<String>, &str, &str)> {
        let aliases = Aliases::of(self.items.iter().map(|(text, _)| text.as_str()));
        self.items.iter().map(|(text, urgency)| (aliases.ids(text), &**text, &**urgency)).collect()
    }

    /// The CVEs that they name.
    pub fn cves(&self) -> BTreeSet<String> {
        self.items.iter().flat_map(|(text, _)| cves(text)).collect()
    }
}

/// Downloads the version `to` of a package, and reads what is new since `from`.
pub fn news(package: &str, from: &str, to: &str) -> Option<News> {
    let text = downloaded(package, to)?;
    // The package may have other numbers than its source, which the changelog is about.
    let version = text.split(['(', ')']).nth(1)?.to_owned();
    let known =
        Package { name: package.to_owned(), source: String::new(), version, binary_version: to.to_owned() };
    let running = of_source(from, &known)?;
    since(&text, |version| is_newer(version, &running))
}

/// Every mirror has the package, and few have its changelog alone.
fn downloaded(package: &str, version: &str) -> Option<String> {
    let directory = tempfile::tempdir().ok()?;
    let mut package = package.to_owned();
    // Packages of one source may share their directory, or on Ubuntu the file. The link leads into the other package.
    for _ in 0..LINKS_MAX {
        let documents = unpacked(&package, version, directory.path())?;
        let link = if let Ok(link) = documents.read_link() {
            link
        } else {
            let file =
                NAMES.iter().map(|name| documents.join(name)).find(|file| file.symlink_metadata().is_ok())?;
            if file
                .canonicalize()
                .is_ok_and(|real| directory.path().canonicalize().is_ok_and(|top| real.starts_with(top)))
            {
                return read(&file);
            }
            file.read_link().ok()?.parent()?.to_owned()
        };
        link.file_name()?.to_str()?.clone_into(&mut package);
    }
    None
}

/// Downloads and unpacks a package, and returns its directory of documents.
fn unpacked(package: &str, version: &str, into: &Path) -> Option<PathBuf> {
    let into = into.join(Some(package).filter(|name| control::is_name(name))?);
    std::fs::create_dir(&into).ok()?;
    let mut download = Command::new("apt-get");
    for option in ["APT::Sandbox::User=root", "Acquire::Retries=0", "Acquire::http::Timeout=10"] {
        download.args(["-o", option]);
    }
    tool::query(download.args(["-qq", "download", "--", &format!("{package}={version}")]).current_dir(&into))
        .ok()?;
    let deb = into.read_dir().ok()?.next()?.ok()?.path();
    tool::query(Command::new("dpkg-deb").arg("-x").arg(deb).arg(&into)).ok()?;
    Some(into.join(DOCUMENTS).join(package))
}

fn read(file: &Path) -> Option<String> {
    tool::query(Command::new("zcat").arg(file)).ok()
}

/// The entries that are newer. `None` if there are none.
fn since(changelog: &str, is_newer: impl Fn(&str) -> Option<bool>) -> Option<News> {
    let (mut found, mut urgency) = (None::<News>, "");
    for line in changelog
        .lines()
        .filter(|line| !line.starts_with(" -- ") && !line.starts_with('#') && !line.trim().is_empty())
    {
        let title = line.split_once(" (").filter(|(source, _)| control::is_name(source));
        if let Some((version, rest)) = title.and_then(|(_, rest)| rest.split_once(") ")) {
            if !is_newer(version)? {
                return found;
            }
            urgency = rest
                .split_once("urgency=")
                .and_then(|(_, own)| own.split([' ', ',']).next())
                .unwrap_or_default();
            found.get_or_insert_with(|| News { version: version.to_owned(), ..News::default() });
        } else if let Some(News { items, .. }) = &mut found {
            let begun = add_line(items.last_mut().map(|(text, _)| text), line);
            items.extend(begun.map(|text| (text, urgency.to_owned())));
        }
    }
    found.map(|news| News { is_partial: true, ..news })
}

#[cfg(test)]
mod tests {
    #[test]
    fn abbreviated_and_wrapped_ids_are_found() {
        let changelog = "p (2) stable; urgency=high\n\n  * Fix CVE-2099-{0001, 0002}, CVE-2099-000{3,4} and CVE-2099-\n    0005.\n\n\
                         p (1) stable; urgency=low\n";
        let found = super::since(changelog, |version| Some(version > "1")).unwrap().cves();
        assert_eq!(found, (1..=5).map(|number| format!("CVE-2099-000{number}")).collect());
    }

    #[test]
    fn a_changelog_that_ends_early_is_partial() {
        let changelog = "p (3) stable; urgency=high\n\n  * CVE-2026-0003.patch (Closes: #1) CVE-2026-XXXX\n\n -- A\n\n\
                         p (2) stable; urgency=high\n\n  * CVE-2026-0002, CVE-2026-10001/CVE-2026-0003\n\n\
                         p (1) stable; urgency=low\n\n  * CVE-2020-0001\n";
        let since = |running: &str| {
            let found = super::since(changelog, |version| Some(version > running))?;
            Some(Vec::from_iter(found.cves()).join(" ") + if found.is_partial { " ..." } else { "" })
        };
        assert_eq!(since("2").as_deref(), Some("CVE-2026-0003"));
        assert_eq!(since("1").as_deref(), Some("CVE-2026-0002 CVE-2026-0003 CVE-2026-10001"));
        assert_eq!(
            since("0").as_deref(),
            Some("CVE-2020-0001 CVE-2026-0002 CVE-2026-0003 CVE-2026-10001 ...")
        );
        assert_eq!(since("3"), None);
    }
}
