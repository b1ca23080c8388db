//! Lists the files of a Go module that go into a program.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const SOURCES: [&str; 7] = ["go", "s", "S", "c", "cc", "cpp", "h"];

/// Whether a file is Go source.
pub fn is_go(file: &Path) -> bool {
    file.extension().is_some_and(|own| own == "go")
}

/// The Go files of a package, without its tests.
pub fn go_files(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let files = directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    files.filter(|file| is_go(file) && !is_test(file))
}

/// The test files of a package.
pub fn test_files(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let files = directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    files.filter(|file| is_test(file))
}

/// Whether a directory is a package.
pub fn has_go_files(directory: &Path) -> bool {
    go_files(directory).next().is_some()
}

/// Whether a file has tests.
pub fn is_test(file: &Path) -> bool {
    file.to_string_lossy().ends_with("_test.go")
}

/// The files of a package that a build may read: its sources, and all below it if it embeds some.
/// With `subpackages`, also those of the packages below it in the same module.
pub fn built_from(module: &Path, subpackages: bool) -> BTreeSet<PathBuf> {
    let embeds = |file: PathBuf| {
        fs::read(file).is_ok_and(|text| {
            [b"\n//go:embed ", b"\t//go:embed "]
                .iter()
                .any(|start| memchr::memmem::find(&text, *start).is_some())
        })
    };
    let is_deep = subpackages || go_files(module).any(embeds);
    let is_read = |entry: &walkdir::DirEntry| {
        let is_other = || entry.path().join("go.mod").exists() || !is_deep && has_go_files(entry.path());
        entry.depth() == 0 || !entry.file_type().is_dir() || entry.file_name() != "testdata" && !is_other()
    };
    let (mut files, mut embedding) = (BTreeSet::new(), Vec::new());
    for entry in walkdir::WalkDir::new(module).into_iter().filter_entry(is_read).flatten() {
        let path = entry.path();
        if entry.file_type().is_dir() {
            embedding.extend(go_files(path).any(embeds).then(|| path.to_owned()));
            continue;
        }
        let is_source = path.extension().is_some_and(|own| SOURCES.iter().any(|known| own == *known));
        let is_list = ["go.mod", "go.sum"].iter().any(|name| entry.file_name() == *name);
        if !is_test(path)
            && !is_list
            && (is_source || embedding.iter().any(|package| path.starts_with(package)))
        {
            files.extend(path.strip_prefix(module).map(Path::to_owned));
        }
    }
    files
}
