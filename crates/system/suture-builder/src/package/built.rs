//! The results of a build, kept in its build root: a directory for each binary package.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use suture_elf::{Build, twin};

use super::root::Root;
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::package_file::PackageFile;
use crate::tree;

/// A split asks for the same builds again for each file of the package.
const KEPT_MAX: usize = 24;

/// The packages of one build, unpacked.
pub(super) struct Built {
    directory: PathBuf,
}

impl Built {
    pub(super) fn as_shipped(root: &Root) -> Self {
        Self { directory: root.builds().join("shipped/packages") }
    }

    /// The build with the fix of this digest. The [`KEPT_MAX`] that were used last are kept.
    pub(super) fn with_fix(root: &Root, digest: &str) -> Self {
        Self { directory: root.builds().join("fixed").join(digest) }
    }

    /// Whether it has been made. The question counts as a use.
    pub(super) fn exists(&self) -> bool {
        let _ = fs::File::open(&self.directory).and_then(|own| own.set_modified(SystemTime::now()));
        self.directory.exists()
    }

    /// Lets `build` fill the directory, which appears only when it is complete.
    pub(super) fn fill(&self, build: impl FnOnce(&Path) -> Result<(), BuildError>) -> Result<(), BuildError> {
        let failed = || BuildError::doing("keeping the results of the build");
        let parent = self.directory.parent().unwrap_or(&self.directory);
        fs::create_dir_all(parent).and_then(|()| make_room(parent)).map_err(failed())?;
        let unfinished = tempfile::tempdir_in(parent).map_err(failed())?;
        build(unfinished.path())?;
        fs::rename(unfinished.keep(), &self.directory).map_err(failed())
    }

    /// The content of a file of a package.
    pub(super) fn read(&self, package: &str, file: &Path) -> Result<Vec<u8>, BuildError> {
        let paths = aliases(file).map(|file| self.directory.join(package).join(relative(&file)));
        let path = paths.into_iter().find(|path| path.symlink_metadata().is_ok_and(|file| file.is_file()));
        let path = path
            .ok_or_else(|| PackageError::NotBuilt { package: package.to_owned(), file: file.to_owned() })?;
        fs::read(path).map_err(BuildError::doing("reading the results of the build"))
    }

    /// The programs and libraries of `before` that have other code or data here.
    pub(super) fn changed_since(&self, watch: &Watch, before: &Self) -> Result<Vec<PackageFile>, BuildError> {
        let compare = || -> io::Result<Vec<PackageFile>> {
            let mut changed = Vec::new();
            for path in tree::files(watch, &before.directory)? {
                let new = match fs::read(self.directory.join(&path)) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    new => new?,
                };
                if differ(&fs::read(before.directory.join(&path))?, &new) {
                    let mut parts = path.iter();
                    let package = parts.next().unwrap_or_default().to_string_lossy().into_owned();
                    changed.push(PackageFile { package, file: Path::new("/").join(parts.as_path()) });
                }
            }
            Ok(changed)
        };
        compare().map_err(BuildError::doing("comparing the results of the two builds"))
    }
}

/// Removes unfinished builds, and the oldest of too many.
fn make_room(builds: &Path) -> io::Result<()> {
    let (unfinished, mut kept): (Vec<_>, Vec<_>) = builds
        .read_dir()?
        .flatten()
        .partition(|build| build.file_name().as_encoded_bytes().starts_with(b"."));
    kept.sort_by_cached_key(|build| build.metadata().and_then(|own| own.modified()).ok());
    kept.iter().rev().skip(KEPT_MAX - 1).chain(&unfinished).try_for_each(|build| tree::remove(&build.path()))
}

fn differ(old: &[u8], new: &[u8]) -> bool {
    old != new
        && matches!((Build::parse(old), Build::parse(new)), (Ok(old), Ok(new)) if !twin::differences(&old, &new).is_empty())
}

impl PackageFile {
    pub(super) fn is(&self, package: &str, file: &Path) -> bool {
        self.package == package && aliases(file).contains(&self.file)
    }
}

/// The same file with and without `/usr`: packages name either, and one is a link to the other.
pub(super) fn aliases(file: &Path) -> [PathBuf; 2] {
    let other = match file.strip_prefix("/usr") {
        Ok(rest) => Path::new("/").join(rest),
        Err(_) => Path::new("/usr").join(relative(file)),
    };
    [file.to_owned(), other]
}

fn relative(file: &Path) -> &Path {
    file.strip_prefix("/").unwrap_or(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_in_use_outlasts_later_ones() {
        let here = tempfile::tempdir().unwrap();
        let built = |number: usize| Built { directory: here.path().join(number.to_string()) };
        for number in 0..2 * KEPT_MAX {
            built(number).fill(|_| Ok(())).unwrap();
            assert!(built(0).exists());
        }
        assert_eq!(here.path().read_dir().unwrap().count(), KEPT_MAX);
    }

    #[test]
    fn files_are_found_on_both_sides_of_the_link() {
        assert_eq!(aliases(Path::new("/usr/bin/x")), ["/usr/bin/x", "/bin/x"].map(PathBuf::from));
        assert_eq!(aliases(Path::new("/lib/y")), ["/lib/y", "/usr/lib/y"].map(PathBuf::from));
    }
}
