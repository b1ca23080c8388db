//! Two published versions of a jar, of Debian or of a Maven repository. Only a patch of its source needs a compiler.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use suture_fleet_api::software::{Component, Ecosystem};
use tempfile::TempDir;

use super::debian::{self, Debian};
use super::distribution::Origins;
use super::maven::Coordinates;
use super::maven::rebuild::Rebuilder;
use super::program::{Program, program_of};
use super::watched;
use crate::error::{BuildError, PackageError};
use crate::provenance::{Provenance, Shipped};
use crate::{Pair, Stage};

/// A provenance has one of these as its command, and then the name of the old version.
const BY_APT: &str = "apt-get download ";
pub(super) const BY_MAVEN: &str = "mvn dependency:copy -Dartifact=";

/// Where a jar is published.
#[derive(Debug)]
pub enum Release {
    /// In a package of the distribution.
    Debian(Program),
    /// In a Maven repository. With the content that runs, if that is known.
    Maven(Coordinates, Option<Vec<u8>>),
}

/// The two versions.
#[derive(Debug)]
pub struct Jars {
    /// Their content.
    pub pair: Pair,
    /// The path of the old one. The jars that it uses lie beside it.
    pub path: PathBuf,
    _directory: Option<TempDir>,
}

impl Jars {
    pub(super) fn new(pair: Pair, path: PathBuf, directory: TempDir) -> Self {
        Self { pair, path, _directory: Some(directory) }
    }

    /// Where the fixed release of a fetched jar lies, among the jars that it needs.
    pub fn fixed_beside(old: &Path) -> PathBuf {
        old.with_file_name("fixed-release").join(old.file_name().unwrap_or_default())
    }

    /// A jar of Maven, without and with a patch of its sources jar. `running` is its content, if that is known.
    pub fn patched(
        coordinates: Coordinates,
        running: Option<Vec<u8>>,
        patch: &[u8],
    ) -> Result<Self, BuildError> {
        Rebuilder::new(coordinates, running)?.with_patch(patch)
    }
}

impl Release {
    /// The release that `GROUP:ARTIFACT:VERSION[:jar:CLASSIFIER]` names.
    pub fn of_maven(coordinates: &str) -> Option<Self> {
        Coordinates::parse(coordinates).map(|own| Self::Maven(own, None))
    }

    /// The coordinates of a component, with the classifier that the path of its jar has.
    pub fn coordinates(component: &Component, path: &str) -> String {
        super::maven::coordinates(component, path)
    }

    /// The release of a jar that is there.
    pub fn of(program: Program) -> Result<Self, BuildError> {
        match program.package(&Debian) {
            Err(
                BuildError::Package(PackageError::NoPackage { .. } | PackageError::ToolMissing { .. })
                | BuildError::Failed { .. },
            ) => {
                let coordinates = Coordinates::of_jar(&program.content, &program.file.to_string_lossy())
                    .ok_or(PackageError::UnknownJar { file: program.file })?;
                Ok(Self::Maven(coordinates, Some(program.content)))
            }
            known => known.map(|_| Self::Debian(program)),
        }
    }

    /// Whether the command of a provenance only fetches a jar.
    pub fn is_recorded(command: &str) -> bool {
        [BY_APT, BY_MAVEN]
            .iter()
            .any(|start| command.strip_prefix(start).is_some_and(|name| !name.contains(char::is_whitespace)))
    }

    /// The release of such a provenance.
    pub fn recorded(command: &str, artifact: &Path) -> Result<Self, BuildError> {
        match command.strip_prefix(BY_MAVEN).and_then(Self::of_maven) {
            Some(release) => Ok(release),
            None => program_of(command.trim_start_matches(BY_APT), Some(artifact), Origins::default())
                .map(Self::Debian),
        }
    }

    /// Gets this version, and the version `to`.
    pub fn fetch(
        self,
        to: &str,
        origins: Origins<'_>,
        on_stage: &mut dyn FnMut(Stage),
    ) -> Result<Jars, BuildError> {
        on_stage(Stage::FetchingJars);
        let shipped = |package: String, version: &str, to: &str| {
            if version == to {
                return Err(PackageError::SameVersion { package, version: to.to_owned() });
            }
            let (source, version, update) = (package.clone(), version.to_owned(), Some(to.to_owned()));
            Ok(Shipped { package, source, version, update, accepted: Vec::new(), also_changed: Vec::new() })
        };
        match self {
            Self::Debian(program) => {
                let package = program.package(&Debian)?;
                let (name, version) = (&package.name, &package.binary_version);
                let to = if to == "candidate" {
                    watched(&mut |_| (), |watch, _| debian::candidate(watch, &package))?
                } else {
                    to.to_owned()
                };
                let shipped = shipped(name.clone(), version, &to)?;
                let new = program_of(&format!("{name}={to}"), Some(&program.file), origins)?.content;
                let pair =
                    pair(shipped, format!("{BY_APT}{name}={version}"), &program.file, program.content, new);
                Ok(Jars { pair, path: program.file, _directory: None })
            }
            Self::Maven(coordinates, runs) => {
                let shipped = shipped(coordinates.name(), coordinates.version(), to)?;
                let directory =
                    tempfile::tempdir().map_err(BuildError::doing("making a temporary directory"))?;
                let (path, new) = coordinates.fetch(to, directory.path())?;
                let old = coordinates.as_running(&path, runs.as_deref())?;
                let artifact = PathBuf::from(path.file_name().unwrap_or_default());
                let pair = pair(shipped, format!("{BY_MAVEN}{coordinates}"), &artifact, old, new);
                Ok(Jars::new(pair, path, directory))
            }
        }
    }
}

/// The diff between the sources that are published for two versions of a jar. Nothing proves that the jars were made of them.
pub fn source_change(from: &Component, to: &str, origins: Origins<'_>) -> Result<Vec<u8>, BuildError> {
    let scratch = tempfile::tempdir().map_err(BuildError::doing("making a temporary directory"))?;
    let coordinates = Coordinates::parse(&format!("{}:{}", from.name, from.version));
    watched(&mut |_| (), |watch, _| match coordinates.filter(|_| from.ecosystem == Ecosystem::Maven) {
        Some(coordinates) => coordinates.source_change(watch, to, scratch.path()),
        None => debian::source_change(watch, &from.source, [&from.version, to], origins, scratch.path()),
    })
}

/// The old jar stands for the source, and the new one for the fix.
pub(super) fn pair(shipped: Shipped, command: String, artifact: &Path, old: Vec<u8>, new: Vec<u8>) -> Pair {
    let built =
        Provenance::of_package(&|_| None, (shipped, &old), ("", Path::new(""), artifact), &new, (&old, &new));
    Pair {
        provenance: Provenance { command, flags: Vec::new(), environment: BTreeMap::new(), ..built },
        old,
        new,
    }
}
