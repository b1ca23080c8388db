//! Packs two versions of a program, or of its Debian packages, into the file of a full update.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use suture_bundle::update::{BuildChange, File, Packaging, Release, SCHEMA, Update};
use suture_elf::notes::identity;
use suture_os::command::{self, Leftovers};

const DEB_MAGIC: &[u8] = b"!<arch>\ndebian-binary";
const UNPACK_TIMEOUT: Duration = Duration::from_mins(10);

/// A program or a package.
struct Input {
    packaging: Packaging,
    name: String,
    version: Option<String>,
    content: Vec<u8>,
    /// By their paths, without the version of a library.
    builds: BTreeMap<String, Linked>,
}

struct Linked {
    name: String,
    id: String,
    is_library: bool,
    bytes: usize,
}

/// `old` and `new` are each a program, a package, or a directory of packages. Returns the description and the file.
pub fn pack(old: &Path, new: &Path, none_critical: Option<String>) -> Result<(Update, Vec<u8>), String> {
    let (olds, news) = (inputs(old)?, inputs(new)?);
    let packaging = olds[0].packaging;
    if olds.iter().chain(&news).any(|input| input.packaging != packaging) {
        return Err("one is a program, and the other a package".to_owned());
    }
    let names =
        |inputs: &[Input]| inputs.iter().map(|input| input.name.as_str()).collect::<Vec<_>>().join(", ");
    if packaging == Packaging::Deb && names(&olds) != names(&news) {
        return Err(format!(
            "each package needs both versions, but the old ones are {}, and the new ones {}",
            names(&olds),
            names(&news)
        ));
    }
    let pairs = || olds.iter().zip(&news);
    if let Some((old, _)) = pairs().find(|(old, new)| old.version.is_some() && old.version == new.version) {
        return Err(format!("{} has the same version in both", old.name));
    }
    let mut builds: Vec<_> = pairs()
        .flat_map(|(old, new)| old.builds.iter().filter_map(|(path, own)| Some((own, new.builds.get(path)?))))
        .collect();
    builds.retain(|(old, new)| old.id != new.id);
    builds.sort_by_key(|(old, _)| (old.is_library, Reverse(old.bytes)));
    if builds.is_empty() {
        return Err(
            "no program or library has another build-id, so no node could show that it runs the update"
                .to_owned(),
        );
    }
    let release = |input: &Input| Release::of(input.version.clone(), &input.content);
    let update = Update {
        schema: SCHEMA,
        packaging,
        files: pairs()
            .map(|(old, new)| File { name: old.name.clone(), old: release(old), new: release(new) })
            .collect(),
        builds: builds
            .iter()
            .map(|(old, new)| BuildChange {
                name: old.name.clone(),
                is_library: old.is_library,
                old: old.id.clone(),
                new: new.id.clone(),
            })
            .collect(),
        none_critical,
    };
    let contents: Vec<_> = pairs().map(|(old, new)| [old.content.as_slice(), &new.content]).collect();
    let file = update.write(&contents).map_err(|why| why.to_string())?;
    Ok((update, file))
}

/// At least one, sorted by name.
fn inputs(path: &Path) -> Result<Vec<Input>, String> {
    let Ok(entries) = path.read_dir() else { return Ok(vec![input(path)?]) };
    let is_deb = |path: &PathBuf| path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("deb"));
    let debs = entries.flatten().map(|entry| entry.path()).filter(is_deb);
    let mut inputs = debs.map(|path| input(&path)).collect::<Result<Vec<_>, _>>()?;
    inputs.sort_by(|a, b| a.name.cmp(&b.name));
    if inputs.is_empty() { Err(format!("`{}` has no `.deb` file", path.display())) } else { Ok(inputs) }
}

fn input(path: &Path) -> Result<Input, String> {
    let failed = |why: &dyn std::fmt::Display| format!("`{}`: {why}", path.display());
    let metadata = path.metadata().map_err(|why| failed(&why))?;
    if !metadata.is_file() || metadata.len() > suture_bundle::FILE_BYTES_MAX / 2 {
        return Err(failed(&"it is not a file of at most 512 MiB"));
    }
    let content = fs::read(path).map_err(|why| failed(&why))?;
    if content.starts_with(DEB_MAGIC) {
        return package(path, content).map_err(|why| failed(&why));
    }
    let identity = identity(&content)
        .ok_or_else(|| failed(&"it is neither a linked 64-bit program nor a Debian package"))?;
    let id = identity
        .build_id
        .ok_or_else(|| failed(&"it has no build-id, by which a node could tell that it runs"))?;
    let name = file_name(path);
    let linked = Linked { name: name.clone(), id, is_library: identity.is_library, bytes: content.len() };
    Ok(Input {
        packaging: Packaging::File,
        name,
        version: None,
        content,
        builds: BTreeMap::from([(String::new(), linked)]),
    })
}

fn package(path: &Path, content: Vec<u8>) -> Result<Input, Box<dyn std::error::Error>> {
    let (path, root) = (std::path::absolute(path)?, tempfile::tempdir()?);
    let run = |command: &mut Command| {
        command::succeed(command, UNPACK_TIMEOUT, Leftovers::Kill).map_err(|why| format!("`dpkg-deb` {why}"))
    };
    let fields =
        run(Command::new("dpkg-deb").args(["--show", "--showformat=${Package} ${Version}"]).arg(&path))?
            .stdout
            .text();
    let (name, version) = fields.split_once(' ').ok_or("it names no package")?;
    run(Command::new("dpkg-deb").arg("--extract").arg(&path).arg(root.path()))?;
    let mut builds = BTreeMap::new();
    for entry in walkdir::WalkDir::new(&root) {
        let entry = entry?;
        let file = if entry.file_type().is_file() { fs::read(entry.path())? } else { continue };
        if let Some(identity) = identity(&file)
            && let Some(id) = identity.build_id
        {
            let inside = entry.path().strip_prefix(&root)?.to_string_lossy();
            // A release may move its files from `/lib` to `/usr/lib`.
            let key = inside.trim_start_matches("usr/").split(".so.").next().unwrap_or_default().to_owned();
            builds.insert(
                key,
                Linked {
                    name: file_name(entry.path()),
                    id,
                    is_library: identity.is_library,
                    bytes: file.len(),
                },
            );
        }
    }
    Ok(Input {
        packaging: Packaging::Deb,
        name: name.to_owned(),
        version: Some(version.to_owned()),
        content,
        builds,
    })
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
