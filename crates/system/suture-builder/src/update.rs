//! Packs two versions of a program, of its packages or of its jars into the file of a full update.

pub mod release;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use suture_bundle::update::{BuildChange, File, Packaging, Release, Update, Versions};
use suture_classes::jar::{self, Jar};
use suture_elf::Cpu;
use suture_elf::notes::identity;
use suture_os::command::{self, Leftovers};

use suture_identify::Contents;

use crate::package::dnf;

const DEB_MAGIC: &[u8] = b"!<arch>\ndebian-binary";
const RPM_MAGIC: &[u8] = b"\xed\xab\xee\xdb";
const UNPACK_TIMEOUT: Duration = Duration::from_mins(10);

/// A program, a package or a jar.
struct Input {
    packaging: Packaging,
    name: String,
    /// The same for both versions.
    key: String,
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

impl Linked {
    fn of(path: &Path, content: &[u8]) -> Option<Self> {
        let of_jar = || Some((Jar::open(content, content.len() as u64).ok()?.build_id(), true));
        let (id, is_library) = match identity(content) {
            Some(identity) => (identity.build_id?, identity.is_library),
            None if jar::is_one(content) && has_extension(path, "jar") => of_jar()?,
            None => return None,
        };
        Some(Self { name: file_name(path), id, is_library, bytes: content.len() })
    }
}

/// `old` and `new` are each a file, or a directory of packages or jars. Returns the description and the file.
pub fn pack(old: &Path, new: &Path, none_critical: Option<String>) -> Result<(Update, Vec<u8>), String> {
    let (olds, news) = (inputs(old)?, inputs(new)?);
    let packaging = olds[0].packaging;
    if olds.iter().chain(&news).any(|input| input.packaging != packaging) {
        return Err("programs, packages and jars can't be mixed".to_owned());
    }
    let names =
        |inputs: &[Input]| inputs.iter().map(|input| input.key.as_str()).collect::<Vec<_>>().join(", ");
    if packaging != Packaging::File && names(&olds) != names(&news) {
        return Err(format!(
            "each package or jar needs both versions, but the old ones are {}, and the new ones {}",
            names(&olds),
            names(&news)
        ));
    }
    let ids = |input: &Input| input.builds.values().map(|build| build.id.clone()).collect::<Vec<_>>();
    let pairs =
        || olds.iter().zip(&news).filter(|(old, new)| packaging != Packaging::Jars || ids(old) != ids(new));
    if let Some((old, _)) = pairs().find(|(old, new)| packaging.is_packages() && old.version == new.version) {
        return Err(format!("{} has the same version in both", old.name));
    }
    let mut builds: Vec<_> = pairs()
        .flat_map(|(old, new)| old.builds.iter().filter_map(|(path, own)| Some((own, new.builds.get(path)?))))
        .collect();
    builds.retain(|(old, new)| old.id != new.id);
    if packaging.is_packages() {
        builds.sort_by_key(|(old, _)| (old.is_library, Reverse(old.bytes)));
    }
    if builds.is_empty() {
        return Err(
            "no program or library has another build-id, so no node could show that it runs the update"
                .to_owned(),
        );
    }
    let release = |input: &Input| Release::of(input.version.clone(), &input.content);
    let update = Update {
        schema: packaging.schema(),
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
    let is_wanted = |path: &PathBuf| ["deb", "rpm", "jar"].iter().any(|ending| has_extension(path, ending));
    let files = entries.flatten().map(|entry| entry.path()).filter(is_wanted);
    let mut inputs = files.map(|path| input(&path)).collect::<Result<Vec<_>, _>>()?;
    inputs.sort_by(|a, b| (&a.key, &a.name).cmp(&(&b.key, &b.name)));
    if inputs.is_empty() {
        Err(format!("`{}` has no `.deb` or `.rpm` file and no jar", path.display()))
    } else {
        Ok(inputs)
    }
}

fn has_extension(path: &Path, wanted: &str) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case(wanted))
}

/// The version of a jar, and its name or path without that version.
fn jar_version(content: &[u8], name: &str) -> (Option<String>, String) {
    let (components, ..) = Contents::of_file(content, name).into_parts();
    let version = components.into_iter().next().map(|first| first.version);
    let key =
        version.as_ref().map_or_else(|| name.to_owned(), |version| name.replace(&format!("-{version}"), ""));
    (version.filter(|version| !version.contains('_')), key)
}

fn input(path: &Path) -> Result<Input, String> {
    let failed = |why: &dyn std::fmt::Display| format!("`{}`: {why}", path.display());
    let metadata = path.metadata().map_err(|why| failed(&why))?;
    if !metadata.is_file() || metadata.len() > suture_bundle::FILE_BYTES_MAX / 2 {
        return Err(failed(&"it is not a file of at most 512 MiB"));
    }
    let content = fs::read(path).map_err(|why| failed(&why))?;
    for (magic, packaging) in [(DEB_MAGIC, Packaging::Deb), (RPM_MAGIC, Packaging::Rpm)] {
        if content.starts_with(magic) {
            return package(path, packaging, content).map_err(|why| failed(&why));
        }
    }
    let linked = Linked::of(path, &content).ok_or_else(|| match identity(&content) {
        Some(_) => failed(&"it has no build-id, by which a node could tell that it runs"),
        None => failed(&"it is neither a linked 64-bit program, a Debian or RPM package nor a jar"),
    })?;
    let name = file_name(path);
    let (packaging, (version, key)) = match identity(&content) {
        Some(_) => (Packaging::File, (None, String::new())),
        None => (Packaging::Jars, jar_version(&content, &name)),
    };
    Ok(Input { packaging, name, key, version, content, builds: BTreeMap::from([(String::new(), linked)]) })
}

fn dpkg_deb(arguments: &[&std::ffi::OsStr]) -> Result<String, String> {
    let run = command::succeed(Command::new("dpkg-deb").args(arguments), UNPACK_TIMEOUT, Leftovers::Kill);
    run.map(|run| run.stdout.text()).map_err(|why| format!("`dpkg-deb` {why}"))
}

/// Visits the programs, libraries and jars of a package, each with its path and its content.
fn unpack(
    package: &Path,
    packaging: Packaging,
    mut visit: impl FnMut(&str, Linked, Vec<u8>),
) -> Result<(), Box<dyn std::error::Error>> {
    let root = tempfile::tempdir()?;
    if packaging == Packaging::Rpm {
        let extract = r#"rpm2archive - < "$1" | tar --extract --gzip --no-same-owner --no-same-permissions --directory "$2""#;
        dnf::output(Command::new("sh").args(["-c", extract, "sh"]).arg(package).arg(root.path()))?;
    } else {
        dpkg_deb(&["--extract".as_ref(), package.as_ref(), root.path().as_ref()])?;
    }
    for entry in walkdir::WalkDir::new(&root).sort_by_file_name() {
        let entry = entry?;
        let file = if entry.file_type().is_file() { fs::read(entry.path())? } else { continue };
        if let Some(linked) = Linked::of(entry.path(), &file) {
            visit(&entry.path().strip_prefix(&root)?.to_string_lossy(), linked, file);
        }
    }
    Ok(())
}

fn package(path: &Path, packaging: Packaging, content: Vec<u8>) -> Result<Input, Box<dyn std::error::Error>> {
    let (path, mut builds) = (std::path::absolute(path)?, BTreeMap::new());
    let (name, version) = if packaging == Packaging::Rpm {
        dnf::release::identify(&path)?
    } else {
        let fields =
            dpkg_deb(&["--show".as_ref(), "--showformat=${Package} ${Version}".as_ref(), path.as_ref()])?;
        let (name, version) = fields.split_once(' ').ok_or("it names no package")?;
        (name.to_owned(), version.to_owned())
    };
    unpack(&path, packaging, |inside, linked, file| {
        // A release may move its files from `/lib` to `/usr/lib`.
        let key = inside.trim_start_matches("usr/").split(".so.").next().unwrap_or_default();
        builds.insert(if jar::is_one(&file) { jar_version(&file, key).1 } else { key.to_owned() }, linked);
    })?;
    Ok(Input { packaging, key: name.clone(), name, version: Some(version), content, builds })
}

/// The programs, libraries and jars in both versions of an update, by their build-ids.
pub fn builds(
    update: &Update,
    contents: &[Versions<'_>],
) -> Result<BTreeMap<String, Vec<u8>>, Box<dyn std::error::Error>> {
    let mut all = BTreeMap::new();
    for (file, content) in
        update.files.iter().zip(contents).flat_map(|(file, both)| both.map(|content| (file, content)))
    {
        if update.packaging.is_packages() {
            let package = tempfile::NamedTempFile::new()?;
            fs::write(&package, content)?;
            unpack(package.path(), update.packaging, |_, linked, content| {
                all.insert(linked.id, content);
            })?;
        } else {
            all.extend(Linked::of(file.name.as_ref(), content).map(|linked| (linked.id, content.to_vec())));
        }
    }
    Ok(all)
}

/// The CPU of a program that this machine can't run.
pub fn other_cpu(program: &[u8]) -> Option<&'static str> {
    Cpu::of_file(program).map(Cpu::name).filter(|cpu| *cpu != std::env::consts::ARCH)
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
