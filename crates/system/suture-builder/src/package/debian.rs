//! Debian, Ubuntu and their derivatives.

mod apt;
mod archives;
mod base;
mod buildinfo;
mod changelog;
mod coverage;
mod database;
mod dpkg;
mod history;
mod metadata;
mod offers;
mod quilt;
pub(super) mod release;
mod source;
mod system;
mod toolchain;
mod updates;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use sha2::{Digest as _, Sha256};
use suture_identify::debian::{control, version};

use super::distribution::{Distribution, History, Origins, Package};
use super::root::Root;
use super::tool;
use crate::crate_hashes::Pass;
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::sandbox::files;
use crate::series::Series;
use crate::{artifact, go, tree, wrappers};
pub(super) use apt::candidate;
use buildinfo::BuildInfo;
pub use changelog::{News, news, update_cves};
pub(super) use coverage::of_binary_update;
pub use metadata::upstream_repository;
pub use offers::{Listing, Offers, Upgrade, is_rebuild};
pub(super) use source::change as source_change;
pub use system::System;
pub use updates::{Installed, Waiting, installed, is_newer};
use version::{of_source, split_rebuild, upstream, without_epoch};

pub(super) struct Debian;

/// Where the distribution's own machines unpack sources today.
const BUILD_DIRECTORY: &str = "/build/reproducible-path";
/// The copy of the `.buildinfo` file in a root that was made from one.
const RECORD: &str = "buildinfo";
const CHANGELOG: &str = "debian/changelog";
/// The packages that a build makes are untrusted, so the sandbox unpacks them.
const UNPACK: &str = r#"cd .. && for file in *_*.deb; do
  [ ! -e "$file" ] || dpkg-deb -x "./$file" "/suture/work/packages/${file%%_*}" || exit
done"#;

impl Distribution for Debian {
    fn owner(&self, file: &Path, at: Option<SystemTime>) -> Result<Package, BuildError> {
        database::owner(file, at)
    }

    fn installed(&self, name: &str, version: Option<&str>) -> Result<Option<Vec<PathBuf>>, BuildError> {
        database::files(name, version)
    }

    fn unpack_shipped(
        &self,
        watch: &Watch,
        name: &str,
        version: Option<&str>,
        origins: Origins<'_>,
        into: &Path,
    ) -> Result<Package, BuildError> {
        let deb = apt::download(watch, name, version, origins, into)?;
        tool::run(watch, Command::new("dpkg-deb").arg("-x").arg(&deb).arg(into))?;
        let fields = tool::run(
            watch,
            Command::new("dpkg-deb").args(["--show", "--showformat", database::FIELDS]).arg(&deb),
        )?;
        let package = database::package(&fields)
            .filter(|package| control::is_name(&package.source) && control::is_version(&package.version));
        Ok(package.ok_or(PackageError::NoPackage { file: deb })?)
    }

    fn check_sources(
        &self,
        watch: &Watch,
        package: &Package,
        version: Option<&str>,
        origins: Origins<'_>,
        cache: &Path,
    ) -> Result<(), BuildError> {
        // A mistake in the user's own files is named before anything is downloaded.
        buildinfo::find(package, origins)?;
        for archive in origins.archives {
            archives::added(archive)?;
        }
        let other = version.map(|version| other(watch, package, version)).transpose()?;
        let is_kept = |package: &&Package| Root::any_has(cache, &source::place(package));
        let missing: Vec<_> = other.iter().chain([package]).filter(|package| !is_kept(package)).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let root = Root::take(cache, &format!("sources-{}", package.source))?;
        root.clear().map_err(BuildError::doing("preparing the search for the sources"))?;
        let fetched = missing
            .into_iter()
            .rev()
            .try_for_each(|package| source::fetch(watch, &root, package, origins).map(drop));
        let _ = root.remove();
        fetched
    }

    fn series(
        &self,
        watch: &Watch,
        root: &Root,
        package: &Package,
        other: &Package,
    ) -> Result<Series, BuildError> {
        let trees = tempfile::tempdir_in(root.temporary())
            .map_err(BuildError::doing("unpacking the source of the package"))?;
        let [old, new] = ["old", "new"].map(|name| trees.path().join(name));
        source::unpack(watch, root, package, &old)?;
        source::unpack(watch, root, other, &new)?;
        quilt::update(watch, (&old, package), (&new, other))
    }

    fn prepare(
        &self,
        watch: &Watch,
        package: &Package,
        program: &[u8],
        origins: Origins<'_>,
        cache: &Path,
    ) -> Result<Root, BuildError> {
        let kept = history::Kept::of(package, cache);
        let archives = [origins.archives, &kept.archives(origins)].concat();
        let origins = Origins { archives: &archives, ..origins };
        let record = kept.record(origins)?;
        let of_record =
            record.as_ref().map(|record| format!("_{}", hex::encode(&Sha256::digest(record)[..6])));
        let name = format!(
            "{}_{}{}",
            package.source,
            package.version.replace(':', "_"),
            of_record.unwrap_or_default()
        );
        let mut root = Root::take(cache, &name)?;
        let offered = offered(origins);
        // The user may have found the recorded versions that were missing the last time.
        let may_improve = || {
            fs::read_to_string(root.own("offered")).is_ok_and(|before| before != offered)
                && self.substitutes(&root).is_some_and(|missing| !missing.is_empty())
        };
        if (!root.is_complete() || may_improve())
            && let Err(error) = fill(watch, &root, package, record.as_deref(), origins, cache)
        {
            // Half a root is of no use, and may have filled the disk.
            let _ = root.remove();
            return Err(error);
        }
        // An earlier version has made roots without it.
        if root.inside("usr/bin/fakeroot").symlink_metadata().is_err() {
            apt::update(watch, &root, origins, apt::Lists::All)?;
            apt::finish(watch, &root)?;
        }
        let directory = format!("{}-{}", package.source, upstream(&package.version));
        let known = recorded(&root)
            .and_then(|record| record.build_path)
            .or_else(|| build_path_in(program, &directory));
        root.build_at(known, Path::new(BUILD_DIRECTORY).join(directory))
            .map_err(BuildError::doing("preparing the build"))?;
        Ok(root)
    }

    fn fetch_history(
        &self,
        watch: &Watch,
        package: &Package,
        origins: Origins<'_>,
        cache: &Path,
    ) -> Result<History, BuildError> {
        history::Kept::of(package, cache).complete(watch, origins)
    }

    fn forget_history(&self, package: &Package, cache: &Path) {
        history::Kept::of(package, cache).forget();
    }

    fn substitutes(&self, root: &Root) -> Option<Vec<String>> {
        Some(apt::substitutes(root, &recorded(root)?))
    }

    fn unpack(&self, watch: &Watch, root: &Root, package: &Package) -> Result<PathBuf, BuildError> {
        tree::remove(&root.own("work")).map_err(BuildError::doing("removing an earlier build"))?;
        let tree = root.work().join(root.build_path.file_name().unwrap_or_default());
        source::unpack(watch, root, package, &tree)?;
        if let Some(entry) = recorded(root).and_then(|record| record.rebuild_entry) {
            fs::read(tree.join(CHANGELOG))
                .and_then(|older| write_changelog(&tree, &[entry.as_bytes(), &older].concat()))
                .map_err(BuildError::doing("adding the changelog entry of the rebuild"))?;
        }
        Ok(tree)
    }

    fn description(&self, root: &Root, package: &Package) -> Result<Vec<u8>, BuildError> {
        fs::read(source::dsc(root, package)).map_err(BuildError::doing("reading the source package"))
    }

    fn other_version(
        &self,
        watch: &Watch,
        root: &Root,
        package: &Package,
        version: &str,
        origins: Origins<'_>,
    ) -> Result<Package, BuildError> {
        let other = other(watch, package, version)?;
        source::fetch(watch, root, &other, origins)?;
        Ok(other)
    }

    fn replace(&self, watch: &Watch, root: &Root, tree: &Path, other: &Package) -> Result<(), BuildError> {
        let failed = || BuildError::doing("taking the source of the other version");
        let changelog = fs::read(tree.join(CHANGELOG)).map_err(failed())?;
        // The build rules come along: a fix may be a flag in them.
        source::unpack(watch, root, other, tree)?;
        write_changelog(tree, &changelog).map_err(failed())
    }

    fn command(&self) -> &'static str {
        "dpkg-buildpackage --build=any --no-sign"
    }

    fn build(
        &self,
        watch: &Watch,
        root: &Root,
        pass: Pass,
        timeout: Duration,
        into: &Path,
    ) -> Result<(), BuildError> {
        let script = format!("{} && {UNPACK}", self.script(root, "nocheck"));
        let links = toolchain::wrap_go(root).map_err(BuildError::doing("wrapping the compilers"))?;
        let sandbox =
            toolchain::sandbox(watch, root, pass).map_err(BuildError::doing("preparing the sandbox"))?;
        let which = if pass == Pass::Old { "without the fix" } else { "with the fix" };
        root.run(watch, &sandbox, &script, which, timeout)?;
        let failed = || BuildError::doing("keeping the results of the build");
        files::copy_regular(watch, &root.own("work/packages"), into).map_err(failed())?;
        // Packages that Go has linked may lie in the tree.
        if let Some(links) = links {
            for path in tree::files(watch, into).map_err(failed())?.into_iter().map(|path| into.join(path)) {
                let content = fs::read(&path).map_err(failed())?;
                if go::is_go(&content) {
                    fs::write(&path, artifact::with_link_map(&links, Some(&sandbox), content)?)
                        .map_err(failed())?;
                }
            }
            links.forget().map_err(failed())?;
        }
        tree::remove(&root.own("work")).map_err(failed())
    }

    fn test(&self, watch: &Watch, root: &Root, timeout: Duration) -> Result<(), BuildError> {
        let sandbox =
            toolchain::sandbox(watch, root, Pass::New).map_err(BuildError::doing("preparing the sandbox"))?;
        let result = root.run(watch, &sandbox, &self.script(root, ""), "with its tests", timeout);
        tree::remove(&root.own("work")).map_err(BuildError::doing("removing the tests"))?;
        result
    }
}

impl Debian {
    /// The commands of a build. `option` is both a build option and a profile.
    fn script(&self, root: &Root, option: &str) -> String {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let variables = recorded(root).map_or_default(|record| record.environment);
        let variables: Vec<String> =
            variables.iter().map(|(name, value)| format!("{name}='{value}'")).collect();
        format!(
            "cd {} || exit\n{}\
             export DEB_BUILD_OPTIONS='{option} nostrip noautodbgsym parallel={processors}' DEB_BUILD_PROFILES='{option} noudeb nobiarch'\n\
             export DPKG_DEB_COMPRESSOR_TYPE=none {}\n\
             {}",
            wrappers::quoted(&root.build_path),
            toolchain::USE_CACHE,
            variables.join(" "),
            self.command(),
        )
    }
}

/// Another version of the source of a package.
fn other(watch: &Watch, package: &Package, version: &str) -> Result<Package, BuildError> {
    let version = match version {
        "candidate" => candidate(watch, package)?,
        // Users name the version of the package, or that of its source.
        version => of_source(version, package).unwrap_or_else(|| split_rebuild(version).0.to_owned()),
    };
    if without_epoch(&version) == without_epoch(&package.version) {
        return Err(PackageError::SameVersion { package: package.source.clone(), version }.into());
    }
    Ok(Package { version, ..package.clone() })
}

/// Puts a system, the source of a package and its build dependencies into an empty root.
fn fill(
    watch: &Watch,
    root: &Root,
    package: &Package,
    record: Option<&[u8]>,
    origins: Origins<'_>,
    cache: &Path,
) -> Result<(), BuildError> {
    let failed = || BuildError::doing("making a build root");
    base::install(watch, root, cache)?;
    let dsc = source::fetch(watch, root, package, origins)?;
    apt::update(watch, root, origins, apt::Lists::All)?;
    if let Some(record) = record {
        fs::write(root.own(RECORD), record).map_err(failed())?;
        fs::write(root.own("offered"), offered(origins)).map_err(failed())?;
    }
    match recorded(root) {
        Some(record) => apt::install_recorded(watch, root, &record, origins.directory, &dsc)?,
        None => apt::install_likely(watch, root, package, &dsc)?,
    }
    apt::finish(watch, root)?;
    toolchain::wrap(root).map_err(failed())?;
    root.complete()
}

/// The archives and binary packages that the user offers, one a line.
fn offered(origins: Origins<'_>) -> String {
    let files = origins.directory.into_iter().flat_map(fs::read_dir).flatten().flatten();
    let debs = files.filter(|file| file.path().extension().is_some_and(|end| end == "deb"));
    let mut lines: Vec<String> = debs.map(|file| file.file_name().to_string_lossy().into_owned()).collect();
    lines.extend_from_slice(origins.archives);
    lines.sort();
    lines.join("\n")
}

/// The record from which a root was made.
fn recorded(root: &Root) -> Option<BuildInfo> {
    BuildInfo::parse(&fs::read(root.own(RECORD)).ok()?).ok()
}

/// The old one is removed first: it may be a link that leads out of the root.
fn write_changelog(tree: &Path, content: &[u8]) -> io::Result<()> {
    fs::remove_file(tree.join(CHANGELOG))?;
    fs::write(tree.join(CHANGELOG), content)
}

/// The path `/build/…/DIRECTORY` if a program contains it, as in a text with the compiler's flags.
fn build_path_in(program: &[u8], directory: &str) -> Option<PathBuf> {
    const BEGIN: &[u8] = b"/build/";
    const NAME_LEN_MAX: usize = 64;
    let mut found = program.windows(BEGIN.len()).enumerate().filter(|(_, bytes)| *bytes == BEGIN);
    found.find_map(|(at, _)| {
        let text = &program[at..];
        let name_len = text[BEGIN.len()..].iter().take(NAME_LEN_MAX).position(|byte| *byte == b'/')?;
        let path = text.get(..BEGIN.len() + name_len + 1 + directory.len())?;
        buildinfo::build_path(str::from_utf8(path).ok().filter(|path| path.ends_with(directory))?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_record_is_named_before_sources_are_looked_for() {
        let here = tempfile::tempdir().unwrap();
        let (record, cache) = (here.path().join("record"), here.path().join("cache"));
        fs::write(&record, "Source: other\nVersion: 1\n").unwrap();
        let [name, source, version, binary_version] = ["web", "web", "1", "1"].map(str::to_owned);
        let package = Package { name, source, version, binary_version };
        let origins = Origins { buildinfo: Some(&record), ..Origins::default() };
        let error =
            Debian.check_sources(&Watch::begin().unwrap(), &package, None, origins, &cache).unwrap_err();
        assert!(matches!(error, BuildError::Package(PackageError::BadBuildInfo { .. })), "{error}");
        assert!(!cache.exists());
    }

    #[test]
    fn a_program_may_know_where_it_was_built() {
        let program = b"\0/build/x/none\0-ffile-prefix-map=/build/openssl-nLpR7k/openssl-3.0.9=. -fPIC\0";
        assert_eq!(
            build_path_in(program, "openssl-3.0.9"),
            Some(PathBuf::from("/build/openssl-nLpR7k/openssl-3.0.9"))
        );
        assert_eq!(build_path_in(program, "openssl-3.0.8"), None);
        assert_eq!(build_path_in(b"/build/", "x"), None);
    }
}
