//! The program or library to patch, as its package ships it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use suture_elf::Build;

use super::debian::Debian;
use super::distribution::{Distribution, Origins, Package};
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::tree;
use suture_identify::is_jar;

/// A program or a library that runs.
#[derive(Debug)]
pub struct Program {
    /// Where its package has put it.
    pub file: PathBuf,
    /// Its content as it runs: the file may have been replaced since.
    pub content: Vec<u8>,
    /// Its package, if that isn't installed and so can't be found from the file.
    package: Option<Package>,
    /// When the process that runs it was started.
    started: Option<SystemTime>,
}

impl Program {
    /// A file of an installed package.
    pub fn installed(file: PathBuf, content: Vec<u8>) -> Self {
        Self { file, content, package: None, started: None }
    }

    /// A file as a process has loaded it. Upgrades since `started` may have replaced it on disk.
    pub fn running(file: PathBuf, content: Vec<u8>, started: SystemTime) -> Self {
        Self { file, content, package: None, started: Some(started) }
    }

    /// The version of the package that has this content.
    pub(super) fn package(&self, distribution: &dyn Distribution) -> Result<Package, BuildError> {
        if let Some(package) = &self.package {
            return Ok(package.clone());
        }
        let is_on_disk = std::fs::read(&self.file).is_ok_and(|installed| installed == self.content);
        distribution.owner(&self.file, self.started.filter(|_| !is_on_disk))
    }
}

/// A file of the package `NAME` or `NAME=VERSION`: the one that is named, or the only program or
/// library in it. A package that is not installed is looked for in the directory of `origins`, and
/// then in the archives.
///
/// # Errors
/// The package can't be had, has no such file, or has several.
pub fn program_of(package: &str, file: Option<&Path>, origins: Origins<'_>) -> Result<Program, BuildError> {
    let (name, version) =
        package.split_once('=').map_or((package, None), |(name, version)| (name, Some(version)));
    if let Some(files) = Debian.installed(name, version)? {
        // A program may be a link to a file of another package.
        let files = files.into_iter().filter_map(|file| file.canonicalize().ok());
        let (file, content) = choose(name, files.map(|file| (file.clone(), file)), file)?;
        return Ok(Program::installed(file, content));
    }
    let failed = || BuildError::doing("unpacking the package");
    let watch = Watch::begin().map_err(BuildError::doing("watching for signals"))?;
    let directory = tempfile::tempdir().map_err(failed())?;
    let shipped = Debian.unpack_shipped(&watch, name, version, origins, directory.path())?;
    let files = tree::files(&watch, directory.path()).map_err(failed())?;
    let files = files.into_iter().map(|file| (Path::new("/").join(&file), directory.path().join(file)));
    let (file, content) = choose(name, files, file)?;
    Ok(Program { file, content, package: Some(shipped), started: None })
}

/// Picks the requested file. `files` pairs each installation path with the path of its content.
fn choose(
    package: &str,
    files: impl Iterator<Item = (PathBuf, PathBuf)>,
    named: Option<&Path>,
) -> Result<(PathBuf, Vec<u8>), PackageError> {
    let is_in_path =
        |file: &Path| file.parent().is_some_and(|parent| parent.ends_with("bin") || parent.ends_with("sbin"));
    let is_build = |path: &Path, content: &[u8]| {
        Build::parse(content).is_ok() || is_jar(content) && path.extension().is_some_and(|end| end == "jar")
    };
    let read = |path: &Path| std::fs::read(path).ok().filter(|content| is_build(path, content));
    let files: BTreeSet<(PathBuf, PathBuf)> = files.collect();
    if let Some(named) = named {
        let places = super::built::aliases(named);
        let content = files.iter().find(|(place, _)| places.contains(place));
        let content = content.and_then(|(place, content)| Some((place.clone(), read(content)?)));
        return content.ok_or_else(|| PackageError::NotInPackage {
            package: package.to_owned(),
            file: named.to_owned(),
        });
    }
    let builds = files.into_iter().filter_map(|(place, content)| Some((place, read(&content)?)));
    let (mut programs, others): (Vec<_>, Vec<_>) = builds.partition(|(place, _)| is_in_path(place));
    if programs.is_empty() {
        let (jars, libraries): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|(_, content)| is_jar(content));
        programs = if libraries.is_empty() { jars } else { libraries };
    }
    // Prefer the program named like the package: `haproxy`, for example, also ships tools.
    let jar = package
        .strip_prefix("lib")
        .and_then(|name| name.strip_suffix("-java"))
        .map(|name| format!("{name}.jar"));
    let of_that_name = programs
        .iter()
        .position(|(place, _)| place.file_name() == Some(jar.as_deref().unwrap_or(package).as_ref()));
    if let Some(index) = of_that_name.or_else(|| (programs.len() == 1).then_some(0)) {
        return Ok(programs.swap_remove(index));
    }
    let programs = programs.into_iter().map(|(place, _)| place).collect();
    Err(PackageError::NotOneProgram { package: package.to_owned(), programs })
}
