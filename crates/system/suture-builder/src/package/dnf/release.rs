//! Fetches both versions of the RPM packages of a full update.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_fleet_api::software::Component;

use super::{available, canonical, dnf, installed_versions, output};
use crate::BuildError;
use crate::release::{Order, Packed, failed};

/// Finds packages in the directory of `--sources`, and downloads the others.
struct Finder<'a> {
    directories: Vec<&'a Path>,
    downloads: &'a Path,
    installed: &'a BTreeMap<String, String>,
}

/// Puts the old packages into the first directory, and the new ones into the second.
pub(crate) fn fetch(order: &Order, sides: &[PathBuf; 2]) -> Result<Option<Packed>, BuildError> {
    let (work, installed) = (tempfile::tempdir().map_err(failed)?, installed_versions().map_err(failed)?);
    let directories = order.sources.as_deref().into_iter().chain([work.path()]).collect();
    let finder = Finder { directories, downloads: work.path(), installed: &installed };
    let (mut done, mut rejected) = (BTreeSet::new(), Vec::new());
    for (from, to) in order.changes() {
        let mut names = siblings(from, to).map_err(failed)?;
        names.retain(|name| !order.is_local || installed.contains_key(name));
        for name in names.into_iter().chain([from.name.clone()]).filter(|name| done.insert(name.clone())) {
            let why = match (finder.get(&name, &from.version), finder.get(&name, to)) {
                (Ok(old), Ok(new)) => {
                    for (side, file) in sides.iter().zip([old, new]) {
                        fs::copy(file, side.join(format!("{name}.rpm"))).map_err(failed)?;
                    }
                    continue;
                }
                // A node that needs this package says so before it installs anything.
                _ if !order.is_local && order.changes().all(|(loaded, _)| loaded.name != name) => continue,
                (Ok(_), Err(why)) => format!("{name} {to} can't be downloaded: {why}"),
                (Err(why), _) => format!(
                    "{name} {} can't be downloaded for a rollback: {why}; put it into the directory of --sources",
                    from.version
                ),
            };
            let family = order.changes().filter(|(other, _)| other.source == from.source);
            rejected.extend(family.map(|change| (change.clone(), why.clone())));
        }
    }
    Ok((!rejected.is_empty()).then_some(Packed::Rejected(rejected)))
}

/// The name and the version of a package file.
pub(crate) fn identify(file: &Path) -> Result<(String, String), String> {
    let query =
        ["--query", "--package", "--nosignature", "--nomanifest", "--queryformat=%{NAME} %{EVR}", "--"];
    let fields = output(Command::new("rpm").args(query).arg(file))?;
    let (name, version) = fields.split_once(' ').ok_or("it names no package")?;
    Ok((name.to_owned(), canonical(version).to_owned()))
}

/// The packages of the same source and version, which often require each other exactly.
fn siblings(from: &Component, to: &str) -> Result<BTreeSet<String>, String> {
    let numbers = to.rsplit(':').next().unwrap_or_default();
    let listed = available("%{name} %{evr} %{source_name}", [&*format!("*-{numbers}")].into_iter())?;
    let sibling = |line: &str| {
        let [name, version, source] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        let is_code = !["-doc", "-debuginfo", "-debugsource"].iter().any(|end| name.ends_with(end));
        (is_code
            && canonical(version) == to
            && source == from.source
            && suture_proposal::update::is_plain(name))
        .then(|| name.to_owned())
    };
    Ok(listed.lines().filter_map(sibling).collect())
}

impl Finder<'_> {
    /// Unlike `dnf download`, a transaction checks signatures as the settings of the repository say.
    fn get(&self, name: &str, version: &str) -> Result<PathBuf, String> {
        if let Some(file) = self.find(name, version) {
            return Ok(file);
        }
        let verb =
            if self.installed.get(name).is_some_and(|own| own == version) { "reinstall" } else { "install" };
        let options =
            ["--assumeyes", "--setopt=install_weak_deps=False", verb, "--downloadonly", "--destdir"];
        output(dnf().args(options).arg(self.downloads).arg(format!("{name}-{version}")))?;
        self.find(name, version).ok_or_else(|| "no repository has it".to_owned())
    }

    fn find(&self, name: &str, version: &str) -> Option<PathBuf> {
        let endings = [std::env::consts::ARCH, "noarch"].map(|architecture| format!(".{architecture}.rpm"));
        let entries = self.directories.iter().flat_map(fs::read_dir).flatten().flatten();
        let named = entries.filter(|entry| {
            let file = entry.file_name().to_string_lossy().into_owned();
            file.starts_with(name) && endings.iter().any(|ending| file.ends_with(ending))
        });
        named
            .map(|entry| entry.path())
            .find(|file| identify(file).is_ok_and(|own| (&*own.0, &*own.1) == (name, version)))
    }
}
