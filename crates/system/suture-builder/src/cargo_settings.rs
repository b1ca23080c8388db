//! Chooses the settings of cargo and rustup that count for a source tree.
//!
//! Both read files in every directory above their own, and those files can name programs. Anybody can write to `/tmp`.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::sandbox::downloader;

/// In each directory, the first name takes precedence.
pub(crate) const FILES: [&str; 2] = [".cargo/config", ".cargo/config.toml"];
const TOOLCHAIN_FILES: [&str; 2] = ["rust-toolchain", "rust-toolchain.toml"];
const TOOLCHAIN: &str = "RUSTUP_TOOLCHAIN";

/// Whether only root, this user or the owner of the tree decide who writes to a file, and not everybody does.
fn is_protected(file: &Metadata, source: &Path) -> bool {
    let owners = [0, suture_os::process::effective_uid(), source.metadata().map_or(0, |tree| tree.uid())];
    owners.contains(&file.uid()) && (file.is_symlink() || file.mode() & 0o002 == 0)
}

/// The protected files with these names in the directories above a tree, the nearest first.
pub(crate) fn above(source: &Path, names: &[&str]) -> Vec<PathBuf> {
    let counts = |(directory, name): &(&Path, &str)| {
        let file = directory.join(name);
        let steps = file.ancestors().take(Path::new(name).iter().count());
        let mut found = steps.flat_map(|step| [step.symlink_metadata(), step.metadata()]);
        let counts = found.all(|step| step.is_ok_and(|step| is_protected(&step, source)));
        if !counts && file.exists() {
            tracing::warn!("`{}` is ignored, because other users can change it", file.display());
        }
        counts && file.is_file()
    };
    let places =
        source.ancestors().skip(1).flat_map(|directory| names.iter().map(move |name| (directory, *name)));
    places.filter(counts).map(|(directory, name)| directory.join(name)).collect()
}

/// Cargo with the settings of a tree, for use outside the sandbox. The caller must name the manifest.
pub(crate) fn command(source: &Path) -> Command {
    let (mut cargo, source) =
        (downloader("cargo"), source.canonicalize().unwrap_or_else(|_| source.to_owned()));
    if source
        .ancestors()
        .skip(1)
        .all(|above| above.metadata().is_ok_and(|above| is_protected(&above, &source)))
    {
        cargo.current_dir(source);
        return cargo;
    }
    // No option stops the search, so cargo runs elsewhere and is given the files that count.
    let files = |names: [&str; 2]| {
        let own = names.map(|name| source.join(name)).into_iter().filter(|file| file.is_file());
        let mut files: Vec<_> = own.chain(above(&source, &names)).collect();
        files.dedup_by(|one, other| one.parent() == other.parent());
        files
    };
    cargo.current_dir("/");
    for file in files(FILES).iter().rev() {
        cargo.arg("--config").arg(file);
    }
    if std::env::var_os(TOOLCHAIN).is_none() {
        cargo.envs(
            files(TOOLCHAIN_FILES).first().and_then(|file| channel(file)).map(|name| (TOOLCHAIN, name)),
        );
    }
    cargo
}

/// The toolchain that a file of rustup names. The older format has only that name.
fn channel(file: &Path) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let Ok(table) = text.parse::<toml::Table>() else { return Some(text.trim().to_owned()) };
    Some(table.get("toolchain")?.get("channel")?.as_str()?.to_owned())
}
