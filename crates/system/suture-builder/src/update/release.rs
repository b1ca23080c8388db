//! Fetches or builds the fixed releases of a service, and packs them with the running ones.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};

use crate::{BuildError, Contents, go, package};

/// The request for a full update. All of its components are of one ecosystem.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    /// The files that get new versions.
    pub files: Vec<Replacement>,
    /// All files of the service, which must fit the new ones. Without any, that is not checked.
    pub beside: Vec<LoadedFile>,
    /// Whether the update is only for this machine, whose installed files are then the way back.
    pub is_local: bool,
    /// A directory with packages that the archives lack.
    pub sources: Option<PathBuf>,
    /// Where downloads are kept.
    pub cache: PathBuf,
    /// Why nothing of the program is critical.
    pub none_critical: Option<String>,
    /// The file to write.
    pub output: PathBuf,
}

/// One running file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Replacement {
    /// Its path in the service.
    pub path: String,
    /// Its build-id.
    pub build: String,
    /// Where this machine has it, if it is a program.
    pub copy: Option<PathBuf>,
    /// Its components that change, each with the new version.
    pub changes: Vec<(Component, String)>,
}

/// The answer to an [`Order`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Packed {
    /// The update is written. These are its new programs and jars, unless they are in packages.
    Written(Vec<LoadedFile>),
    /// These changes can't be made, each for its reason.
    Rejected(Vec<((Component, String), String)>),
    /// The others need this change too.
    Needs(Component, String),
}

pub(crate) fn failed<E: Into<Box<dyn std::error::Error + Send + Sync>>>(why: E) -> BuildError {
    BuildError::doing("making the full update")(std::io::Error::other(why))
}

impl Order {
    pub(crate) fn changes(&self) -> impl Iterator<Item = &(Component, String)> + Clone {
        self.files.iter().flat_map(|file| &file.changes)
    }

    /// Carries it out.
    pub fn run(&self, on_step: &mut dyn FnMut(&str)) -> Result<Packed, BuildError> {
        let work = tempfile::tempdir().map_err(failed)?;
        let mut sides = ["old", "new"].map(|side| work.path().join(side));
        sides.iter().try_for_each(fs::create_dir).map_err(failed)?;
        let directory = sides[1].clone();
        let obstacle = match (self.changes().next().map(|(from, _)| from.ecosystem), self.files.as_slice()) {
            (Some(Ecosystem::Debian), _) => package::fetch_packages(self, &sides)?,
            (Some(Ecosystem::Maven), _) => package::fetch_jars(self, &sides)?,
            (Some(Ecosystem::Go), [program]) => {
                sides = sides.map(|side| side.join(super::file_name(program.path.as_ref())));
                go::release::build(program, &sides, on_step)?
            }
            _ => return Err(failed("it takes Debian packages, jars or one Go program")),
        };
        if let Some(obstacle) = obstacle {
            return Ok(obstacle);
        }
        let (update, file) = super::pack(&sides[0], &sides[1], self.none_critical.clone()).map_err(failed)?;
        if !self.files.iter().any(|file| update.builds.iter().any(|build| build.old == file.build)) {
            return Err(failed("it changes no file that runs, so nothing could show that it is in effect"));
        }
        fs::write(&self.output, file).map_err(failed)?;
        let new = directory.read_dir().map_err(failed)?.map(|entry| describe(&entry?.path()));
        new.filter_map(Result::transpose).collect::<Result<_, _>>().map(Packed::Written).map_err(failed)
    }
}

fn describe(path: &Path) -> std::io::Result<Option<LoadedFile>> {
    let content = fs::read(path)?;
    Ok(super::Linked::of(path, &content).map(|found| {
        let (components, _, linked) = Contents::of_file(&content, &found.name).into_parts();
        LoadedFile { path: found.name, build: found.id, components, linked, ..LoadedFile::default() }
    }))
}
