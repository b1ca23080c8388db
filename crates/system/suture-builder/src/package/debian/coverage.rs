//! Finds the settings and scripts that an update changes, for a package that Suture doesn't build.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{apt, control, database, quilt, source, version};
use crate::coverage::{Coverage, FileKind, omitted};
use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::package::distribution::{Origins, Package};
use crate::package::tool;
use crate::tree;

const SCRIPTS: [&str; 2] = ["preinst", "postinst"];

/// The sources tell which CVE changes which file. Without them, a changed file of a binary package counts for all.
pub(in crate::package) fn of_binary_update(
    watch: &Watch,
    package: &Package,
    to: &str,
    origins: Origins<'_>,
) -> Result<Coverage, BuildError> {
    let scratch = tempfile::tempdir().map_err(BuildError::doing("making a temporary directory"))?;
    let fixed = version::of_source(to, package).unwrap_or_else(|| to.to_owned());
    let series =
        source::unpack_both(watch, &package.source, [&package.version, &fixed], origins, scratch.path())
            .and_then(|[old, new]| quilt::update(watch, (&old.0, &old.1), (&new.0, &new.1)));
    if let Ok(series) = series {
        return Ok(series.coverage());
    }
    let listed = tool::query(Command::new("dpkg-query").args(["-W", "-f", database::FIELDS]))?;
    let siblings =
        listed.lines().filter_map(database::package).filter(|other| other.source == package.source);
    let mut files = Vec::new();
    for name in siblings.map(|other| other.name).chain([package.name.clone()]).collect::<BTreeSet<_>>() {
        match changed_files(watch, &name, [&package.binary_version, to], origins) {
            Ok(changed) => files.extend(changed),
            Err(error) => {
                let why = format!(
                    "the fix may be in another file of {name}, whose versions can't be compared: {error}"
                );
                return Ok(Coverage { otherwise: Some(why), ..Coverage::default() });
            }
        }
    }
    Ok(Coverage { otherwise: omitted("the update", &files), ..Coverage::default() })
}

/// Leaves out jars, programs and libraries, each of which is judged where it runs.
fn changed_files(
    watch: &Watch,
    name: &str,
    versions: [&str; 2],
    origins: Origins<'_>,
) -> Result<Vec<String>, BuildError> {
    let failed = || BuildError::doing("comparing the packages");
    let scratch = tempfile::tempdir().map_err(failed())?;
    let unpack = |side: &str, version| {
        let directory = scratch.path().join(side);
        fs::create_dir(&directory).map_err(failed())?;
        let (deb, top) =
            (apt::download(watch, name, Some(version), origins, &directory)?, directory.join("files"));
        tool::run(watch, Command::new("dpkg-deb").arg("--raw-extract").arg(deb).arg(&top))?;
        Ok::<_, BuildError>((tree::files(watch, &top).map_err(failed())?, top))
    };
    let (new_files, new) = unpack("new", versions[1])?;
    // Archives drop a version when it is superseded. The installed files stand in for it then.
    let (old_files, old) = unpack("old", versions[0]).or_else(|error| {
        let installed = database::files(name, Some(versions[0]))?.ok_or(error)?;
        let relative = installed.iter().filter_map(|file| file.strip_prefix("/").ok().map(Path::to_owned));
        Ok::<_, BuildError>((relative.collect(), PathBuf::from("/")))
    })?;
    let read = |top: &Path, file: &Path| {
        let path = match file.strip_prefix("DEBIAN") {
            Ok(script) if top == "/" => format!("/var/lib/dpkg/info/{name}.{}", script.display()).into(),
            _ => top.join(file),
        };
        path.symlink_metadata().ok().filter(fs::Metadata::is_file).and_then(|_| fs::read(path).ok())
    };
    let counts = |file: &&PathBuf| match file.strip_prefix("DEBIAN") {
        Ok(script) => SCRIPTS.iter().any(|known| script == *known),
        Err(_) => FileKind::of(&file.to_string_lossy()) != FileKind::Inert,
    };
    let is_code = |content: &Vec<u8>| suture_identify::is_jar(content) || content.starts_with(b"\x7fELF");
    let differs = |file: &&PathBuf| {
        let sides = [read(&old, file), read(&new, file)];
        sides[0] != sides[1] && !sides.iter().flatten().all(is_code)
    };
    let all: BTreeSet<_> = old_files.iter().chain(&new_files).collect();
    let mut changed: Vec<_> =
        all.into_iter().filter(counts).filter(differs).map(|file| file.display().to_string()).collect();
    let depends = |top: &Path, version: &str| {
        let record = if top == "/" {
            tool::query(Command::new("dpkg-query").args(["--status", "--", name])).ok()?.into_bytes()
        } else {
            read(top, Path::new("DEBIAN/control"))?
        };
        Some(control::parse(&record).ok()?.get("Depends")?.replace(version, ""))
    };
    if depends(&old, versions[0]) != depends(&new, versions[1]) {
        changed.push(format!("the dependencies of {name}"));
    }
    Ok(changed)
}
