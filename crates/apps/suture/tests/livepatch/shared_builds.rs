//! Builds each fixture once in a test run, however many tests and processes use it.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

/// A new directory with the files that `build` makes. `recipe` is all that they depend on.
pub(crate) fn copy_of(recipe: &[&str], build: impl FnOnce(&Path)) -> TempDir {
    let copy = TempDir::new().expect("a directory");
    // Such a recipe names files of one test.
    if recipe.iter().any(|part| part.starts_with('/') || part.contains(' ') && part.contains('/')) {
        build(copy.path());
        return copy;
    }
    let mut hasher = DefaultHasher::new();
    recipe.hash(&mut hasher);
    let shared = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fixtures/{:016x}", hasher.finish()));
    fs::create_dir_all(&shared).unwrap();
    let lock = File::create(shared.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    let run = std::env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| std::process::id().to_string());
    let stamp = shared.with_extension("run");
    if fs::read_to_string(&stamp).ok().as_ref() != Some(&run) {
        build(&shared);
        fs::write(stamp, run).unwrap();
    }
    // A file that this process writes could be open in a child of another test, and not start.
    assert!(Command::new("cp").arg("-rT").arg(shared).arg(copy.path()).status().unwrap().success());
    copy
}
