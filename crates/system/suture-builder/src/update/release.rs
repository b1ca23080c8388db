//! Fetches or builds the fixed releases of a service, and packs them with the running ones.

mod go;

use std::fs;
use std::path::Path;

use suture_fleet_api::software::{Ecosystem, LoadedFile};

use crate::release::failed;
pub use crate::release::{Order, Packed, Replacement};
use crate::{BuildError, package};
use suture_identify::Contents;

impl Order {
    /// Carries it out.
    pub fn run(&self, on_step: &mut dyn FnMut(&str)) -> Result<Packed, BuildError> {
        let work = tempfile::tempdir().map_err(failed)?;
        let mut sides = ["old", "new"].map(|side| work.path().join(side));
        sides.iter().try_for_each(fs::create_dir).map_err(failed)?;
        let directory = sides[1].clone();
        let obstacle = match (self.changes().next().map(|(from, _)| from.ecosystem), self.files.as_slice()) {
            (Some(Ecosystem::Debian), _) => package::fetch_packages(self, &sides)?,
            (Some(Ecosystem::Rpm), _) => package::dnf::release::fetch(self, &sides)?,
            (Some(Ecosystem::Maven), _) => package::fetch_jars(self, &sides)?,
            (Some(Ecosystem::Go), [program]) => {
                sides = sides.map(|side| side.join(super::file_name(program.path.as_ref())));
                go::build(program, &sides, on_step)?
            }
            _ => return Err(failed("it takes Debian or RPM packages, jars or one Go program")),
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
