//! Makes the fix that takes crates of a Rust program to other versions.
//!
//! The fix changes the lock file. After a [`HEADING`], it shows reviewers the source change of each crate that cargo then takes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::package::{tool, watched};
use crate::{ModuleChange, ModuleFix, crate_lock, patch, tree};

const LOCK: &str = "Cargo.lock";
const HEADING: &str =
    "# The new Cargo.lock changes the source of these crates. This part is for review, and is not applied.";
const PLATFORMS: [&str; 2] = ["x86_64-unknown-linux-gnu", "x86_64-unknown-linux-musl"];
const SHOWN_BYTES_MAX: usize = 32 << 20;

/// A package in the answer of `cargo metadata`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Crate {
    name: String,
    version: String,
    /// The registry or the repository. A crate of the tree has none.
    source: Option<String>,
    manifest_path: PathBuf,
}

/// Whether cargo builds a source tree from locked versions.
pub fn has_locked_crates(source: &Path) -> bool {
    source.join(LOCK).is_file()
}

/// The diff that `cargo update --precise` makes in a copy of the tree, and the source change of the crates.
pub fn update_crates(source: &Path, changes: &[ModuleChange]) -> Result<ModuleFix, BuildError> {
    watched(&mut |_| (), |watch, _| {
        let (before, mut fix) = (crate_lock::read(&source.join(LOCK))?, ModuleFix::default());
        let shown = source_change(watch, source, |copy| {
            for ModuleChange { module, from, to } in changes {
                let now = crate_lock::read(&copy.join(LOCK))?;
                let name =
                    match from.as_ref().map(|from| crate_lock::outdated(module, [from, to], &before, &now)) {
                        None => module.clone(),
                        Some(Some(version)) => format!("{module}@{version}"),
                        Some(None) => continue,
                    };
                cargo(
                    watch,
                    source,
                    copy,
                    &["update", &format!("--package={name}"), &format!("--precise={to}")],
                )?;
            }
            fix.diff = patch::between(LOCK, &[source.join(LOCK), copy.join(LOCK)])?;
            fix.raised = crate_lock::read(&copy.join(LOCK))?.difference(&before).cloned().collect();
            Ok(())
        })?;
        if !fix.diff.is_empty() {
            fix.diff.extend(shown);
        }
        Ok(fix)
    })
}

/// The part of a fix that is applied, and the part that is only shown.
pub(crate) fn split(fix: &[u8]) -> (&[u8], &[u8]) {
    fix.split_at(memchr::memmem::find(fix, format!("\n{HEADING}").as_bytes()).map_or(fix.len(), |at| at + 1))
}

/// Refuses a fix that shows another source change than it makes.
pub(crate) fn check_shown(watch: &Watch, source: &Path, fix: &[u8]) -> Result<(), BuildError> {
    let (applied, shown) = split(fix);
    if shown.is_empty()
        || shown == source_change(watch, source, |copy| patch::apply(watch, copy, copy, applied))?
    {
        return Ok(());
    }
    let said = "it shows another source change of the crates than its Cargo.lock makes".to_owned();
    Err(BuildError::PatchDoesNotApply { said })
}

/// Runs cargo on a copy, with the settings of the user's tree.
fn cargo(watch: &Watch, source: &Path, copy: &Path, words: &[&str]) -> Result<String, BuildError> {
    let manifest = copy.join("Cargo.toml");
    let failed = |said: String| BuildError::doing("running `cargo`")(io::Error::other(said));
    if !has_locked_crates(source) || copy.join(LOCK).is_symlink() {
        return Err(failed(format!("{LOCK} is not a regular file of the source tree")));
    }
    let mut cargo = crate::cargo_settings::command(source);
    cargo.args(words).args(["--quiet", "--manifest-path"]).arg(manifest);
    tool::attempt(watch, &mut cargo)?.map_err(failed)
}

/// Downloads the crates that a build for Linux can use. None of their code runs.
fn crates(watch: &Watch, source: &Path, copy: &Path) -> Result<BTreeSet<Crate>, BuildError> {
    #[derive(Deserialize)]
    struct Metadata {
        packages: Vec<Crate>,
    }
    let mut words = vec!["metadata", "--format-version=1", "--all-features"];
    words.extend(PLATFORMS.iter().flat_map(|platform| ["--filter-platform", platform]));
    let metadata: Metadata = serde_json::from_str(&cargo(watch, source, copy, &words)?)
        .map_err(|error| BuildError::doing("reading the answer of `cargo metadata`")(error.into()))?;
    Ok(metadata.packages.into_iter().filter(|package| package.source.is_some()).collect())
}

/// The heading, and the diff of each crate that is new after a `change` of a copy of the tree.
fn source_change(
    watch: &Watch,
    source: &Path,
    change: impl FnOnce(&Path) -> Result<(), BuildError>,
) -> Result<Vec<u8>, BuildError> {
    let failed = || BuildError::doing("comparing the sources of the crates");
    let scratch = suture_os::files::private_directory().map_err(failed())?;
    let [copy, sides @ ..] = ["tree", "old", "new"].map(|name| scratch.path().join(name));
    fs::create_dir(&copy).and_then(|()| tree::copy(watch, source, &copy)).map_err(failed())?;
    let before = crates(watch, source, &copy)?;
    change(&copy)?;
    let (after, mut diff) = (crates(watch, source, &copy)?, format!("{HEADING}\n").into_bytes());
    for new in after.difference(&before) {
        let likeness = |old: &&Crate| {
            old.version.split('.').zip(new.version.split('.')).take_while(|(a, b)| a == b).count()
        };
        let old = before.difference(&after).filter(|old| old.name == new.name).max_by_key(likeness);
        let files = [
            old.map(files).transpose().map_err(failed())?.unwrap_or_default(),
            files(new).map_err(failed())?,
        ];
        for name in files.iter().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
            watch.check().map_err(failed())?;
            let [old_text, new_text] =
                files.each_ref().map(|all| all.get(name).map(|path| text(path)).transpose());
            let texts = [old_text.map_err(failed())?, new_text.map_err(failed())?];
            if texts[0] == texts[1] {
                continue;
            }
            let mut written = sides.clone();
            for (side, text) in written.iter_mut().zip(texts) {
                match text {
                    Some(text) => fs::write(side, text).map_err(failed())?,
                    None => side.clear(),
                }
            }
            let label = format!("{}-{}/{}", new.name, new.version, name.display());
            diff.extend(patch::between(&suture_text::page::clean(&label), &written)?);
            if diff.len() > SHOWN_BYTES_MAX {
                let why =
                    format!("the change has more than {} MiB, too much for a review", SHOWN_BYTES_MAX >> 20);
                return Err(failed()(io::Error::other(why)));
            }
        }
    }
    Ok(diff)
}

/// Each file and link of a crate, by its name. A build script can read any of them.
fn files(package: &Crate) -> io::Result<BTreeMap<PathBuf, PathBuf>> {
    let mut top = suture_os::files::directory_of(&package.manifest_path);
    let is_checkout = package.source.as_ref().is_some_and(|source| source.starts_with("git+"));
    if is_checkout {
        top = top.ancestors().find(|above| above.join(".cargo-ok").exists()).unwrap_or(top);
    }
    let is_cargos = |entry: &walkdir::DirEntry| {
        entry.file_name() == ".cargo-ok" && entry.depth() == 1 || entry.file_name() == ".git" && is_checkout
    };
    let mut files = BTreeMap::new();
    for entry in walkdir::WalkDir::new(top).into_iter().filter_entry(|entry| !is_cargos(entry)) {
        let entry = entry?;
        if entry.file_type().is_file() || entry.file_type().is_symlink() {
            files.insert(
                entry.path().strip_prefix(top).map_err(io::Error::other)?.to_owned(),
                entry.into_path(),
            );
        }
    }
    Ok(files)
}

/// A file as the reviewer reads it. Rust's source is UTF-8, so it never counts as binary.
fn text(path: &Path) -> io::Result<String> {
    if let Ok(target) = fs::read_link(path) {
        return Ok(format!("A link to {}\n", target.display()));
    }
    let text = String::from_utf8(fs::read(path)?).unwrap_or_else(|error| {
        let bytes = error.as_bytes();
        let readable = String::from_utf8_lossy(if bytes.contains(&0) { &[] } else { bytes });
        format!("Binary data, SHA-256 {}\n{readable}", hex::encode(Sha256::digest(bytes)))
    });
    Ok(text)
}
