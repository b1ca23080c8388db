//! Source packages: fetched into a build root, checked against their `.dsc`, and unpacked.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use digest_io::IoWrapper;
use sha2::{Digest as _, Sha256};

use super::version::without_epoch;
use super::{apt, control, quilt};
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::package::distribution::{Origins, Package};
use crate::package::root::Root;
use crate::package::tool;
use crate::tree;

/// The file that describes a source package. It exists only if all files that it lists are beside it.
pub(super) fn dsc(root: &Root, package: &Package) -> PathBuf {
    root.own(&place(package))
}

/// Where that is among the own files of a root.
pub(super) fn place(package: &Package) -> String {
    let version = without_epoch(&package.version);
    format!("sources/{version}/{}_{version}.dsc", package.source)
}

/// Fetches a source package from the directory of `origins`, or else from the archives.
pub(super) fn fetch(
    watch: &Watch,
    root: &Root,
    package: &Package,
    origins: Origins<'_>,
) -> Result<PathBuf, BuildError> {
    let failed = || BuildError::doing("fetching the source of the package");
    let no_source = |said| PackageError::NoSource {
        package: package.source.clone(),
        version: package.version.clone(),
        said,
    };
    if !control::is_version(&package.version) {
        return Err(no_source("this is not a version number".to_owned()).into());
    }
    let dsc = dsc(root, package);
    if dsc.exists() {
        return Ok(dsc);
    }
    let name = dsc.file_name().unwrap_or_default();
    let unfinished = tempfile::tempdir_in(root.own("sources")).map_err(failed())?;
    let local = origins.directory.filter(|directory| directory.join(name).is_file());
    let mut download_failure = None;
    if let Some(local) = local {
        fs::copy(local.join(name), unfinished.path().join(name)).map_err(failed())?;
    } else {
        apt::update(watch, root, origins, apt::Lists::Sources)?;
        let download = |what: &[&str]| {
            let mut command = apt::command("apt-get", root);
            command.args(["-qq", "source", "--only-source", "--download-only"]).args(what);
            tool::attempt(
                watch,
                command.arg(format!("{}={}", package.source, package.version)).current_dir(unfinished.path()),
            )
        };
        // apt verifies the `.dsc` by the signed index, and the `.dsc` has the digests of the rest.
        download(&["--dsc-only"])?.map_err(no_source)?;
        download_failure = download(&[])?.err();
    }
    let description = fs::read(unfinished.path().join(name)).map_err(|error| no_source(error.to_string()))?;
    for (digest, file) in files(&description).map_err(no_source)? {
        let path = unfinished.path().join(&file);
        if let Some(from) = local.map(|local| local.join(&file)).filter(|from| from.exists()) {
            fs::copy(from, &path).map_err(failed())?;
        }
        let why = match sha256(&path) {
            Ok(found) if found.eq_ignore_ascii_case(&digest) => continue,
            Ok(_) => format!("`{file}` has another digest than the .dsc names"),
            Err(error) => format!("`{file}`: {error}"),
        };
        return Err(no_source(download_failure.unwrap_or(why)).into());
    }
    fs::rename(unfinished.keep(), dsc.parent().unwrap_or(&dsc)).map_err(failed())?;
    Ok(dsc)
}

/// Digest and name of each file that a build reads. Upstream's signatures are not among them, and
/// some mirrors lack them.
fn files(dsc: &[u8]) -> Result<Vec<(String, String)>, String> {
    let fields = control::parse(dsc)?;
    let lines = fields.get("Checksums-Sha256").ok_or("the .dsc has no Checksums-Sha256")?.trim().lines();
    let is_signature = |line: &&str| line.rsplit('.').next() == Some("asc");
    let file = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [digest, _, name] if !name.contains('/') => Ok((digest.to_owned(), name.to_owned())),
        _ => Err(format!("`{}` in the .dsc names no file", line.escape_debug())),
    };
    lines.filter(|line| !is_signature(line)).map(file).collect()
}

fn sha256(path: &Path) -> io::Result<String> {
    let mut hash = IoWrapper(Sha256::new());
    io::copy(&mut fs::File::open(path)?, &mut hash)?;
    Ok(hex::encode(hash.0.finalize()))
}

/// The diff between two versions of a source package. It needs no build root, and only writes to `scratch`.
pub(in crate::package) fn change(
    watch: &Watch,
    source: &str,
    versions: [&str; 2],
    origins: Origins<'_>,
    scratch: &Path,
) -> Result<Vec<u8>, BuildError> {
    let [(old, _), (new, _)] = unpack_both(watch, source, versions, origins, scratch)?;
    quilt::changes(watch, [&old, &new]).map(|difference| difference.text())
}

/// Fetches two versions of a source package, and unpacks them in `scratch`.
pub(super) fn unpack_both(
    watch: &Watch,
    source: &str,
    versions: [&str; 2],
    origins: Origins<'_>,
    scratch: &Path,
) -> Result<[(PathBuf, Package); 2], BuildError> {
    let root = Root::take(scratch, "sources")?;
    root.clear().map_err(BuildError::doing("preparing the search for the sources"))?;
    let side = |directory: &str, version: &str| {
        let [name, source, version, binary_version] = [source, source, version, version].map(str::to_owned);
        let (tree, package) = (scratch.join(directory), Package { name, source, version, binary_version });
        fetch(watch, &root, &package, origins)?;
        unpack(watch, &root, &package, &tree).map(|()| (tree, package))
    };
    Ok([side("old", versions[0])?, side("new", versions[1])?])
}

/// Unpacks a source package with the distribution's patches, in the place of whatever `tree` was.
pub(super) fn unpack(watch: &Watch, root: &Root, package: &Package, tree: &Path) -> Result<(), BuildError> {
    tree::remove(tree)
        .and_then(|()| fs::create_dir_all(tree.parent().unwrap_or(tree)))
        .map_err(BuildError::doing("unpacking the source of the package"))?;
    let mut command = Command::new("dpkg-source");
    command.args(["--no-check", "--no-copy", "-x"]).arg(dsc(root, package)).arg(tree);
    tool::run(watch, &mut command).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::watched;

    #[test]
    fn two_versions_in_a_directory_give_their_diff() {
        const SCRIPT: &str = r"mkdir -p gate/debian/source; echo '3.0 (native)' > gate/debian/source/format
            printf 'Source: gate\nMaintainer: T <t@example.org>\n\nPackage: gate\nArchitecture: all\n' > gate/debian/control
            for version in 1 2; do
              printf 'gate (%s) stable; urgency=low\n\n  * New.\n\n -- T <t@example.org>  Mon, 02 Jan 2023 03:04:05 +0000\n' $version > gate/debian/changelog
              echo limit $version > gate/Gate.java; dpkg-source --build gate
            done";
        let [sources, scratch] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let origins = Origins { directory: Some(sources.path()), ..Origins::default() };
        let diff = watched(&mut |_| (), |watch, _| {
            tool::run(watch, Command::new("sh").args(["-ec", SCRIPT]).current_dir(&sources))?;
            change(watch, "gate", ["1", "2"], origins, scratch.path())
        });
        let diff = String::from_utf8(diff.unwrap()).unwrap();
        assert!(
            diff.starts_with("--- a/Gate.java\n+++ b/Gate.java\n@@ -1 +1 @@\n-limit 1\n+limit 2\n"),
            "{diff}"
        );
    }
}
