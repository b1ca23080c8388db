//! Builds each fixture once, and keeps it for other tests and later runs until one of its inputs changes.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use tempfile::TempDir;

/// A fixture that no test has asked for in this time is removed.
const UNUSED_MAX: Duration = Duration::from_hours(7 * 24);

/// A digest of all that a fixture depends on, besides its name.
pub(crate) struct Inputs(DefaultHasher);

impl Inputs {
    /// Starts with the source of the code that builds the fixture, and the system's libraries and linker.
    pub(crate) fn new(builder: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        builder.hash(&mut hasher);
        // Each installation of a library rewrites the loader's cache.
        Self(hasher).program("/etc/ld.so.cache").program("ld")
    }

    /// Adds the path and content of a file, or of each file below a directory whose name has this ending.
    pub(crate) fn sources(mut self, path: &Path, ending: &str) -> Self {
        if path.is_dir() {
            let mut paths: Vec<_> = path.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
            paths.sort();
            return paths.iter().fold(self, |inputs, path| inputs.sources(path, ending));
        }
        if path.to_string_lossy().ends_with(ending) {
            (path, fs::read(path).unwrap()).hash(&mut self.0);
        }
        self
    }

    /// Adds the path, size and modification time of a file, or of the command in `PATH`.
    pub(crate) fn program(mut self, name: &str) -> Self {
        let search = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::split_paths(&search).find_map(|own| own.join(name).canonicalize().ok());
        let metadata = path.as_ref().and_then(|path| path.metadata().ok());
        (path, metadata.map(|own| (own.len(), own.mtime(), own.mtime_nsec()))).hash(&mut self.0);
        self
    }

    /// Adds the output of a command, for a compiler that a launcher selects.
    pub(crate) fn version(mut self, command: &mut Command) -> Self {
        command.output().unwrap_or_else(|error| panic!("{command:?}: {error}")).stdout.hash(&mut self.0);
        self
    }
}

/// A new directory with the files that `build` makes. The parts of `name` tell fixtures apart.
pub(crate) fn copy_of(name: &[&str], inputs: &Inputs, build: impl FnOnce(&Path)) -> TempDir {
    copy_from(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("fixtures"), name, inputs, build)
}

/// A new directory with the files of a fixture that no other test can use.
pub(crate) fn private(build: impl FnOnce(&Path)) -> TempDir {
    let directory = TempDir::new().expect("a directory");
    build(directory.path());
    directory
}

/// Each name has one directory, so a new build replaces the stale one. The lock's time is that of the last use.
fn copy_from(cache: &Path, name: &[&str], inputs: &Inputs, build: impl FnOnce(&Path)) -> TempDir {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    let shared = cache.join(format!("{:016x}", hasher.finish()));
    fs::create_dir_all(cache).unwrap();
    let lock = File::create(shared.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    lock.set_modified(SystemTime::now()).unwrap();
    let (stamp, digest) = (shared.with_extension("inputs"), format!("{:016x}", inputs.0.finish()));
    if !shared.exists() || fs::read_to_string(&stamp).ok().as_ref() != Some(&digest) {
        remove(&shared);
        remove_unused(cache);
        fs::create_dir(&shared).unwrap();
        build(&shared);
        fs::write(stamp, digest).unwrap();
    }
    // A file that this process writes could be open in a child of another test, and not start.
    private(|copy| assert!(Command::new("cp").arg("-rT").arg(shared).arg(copy).status().unwrap().success()))
}

/// The stamp goes first, so that an interrupted removal or build leaves no valid entry.
fn remove(shared: &Path) {
    let _ = fs::remove_file(shared.with_extension("inputs"));
    let _ = fs::remove_dir_all(shared);
}

/// The empty lock files stay, because another process may be about to lock one.
fn remove_unused(cache: &Path) {
    let paths = cache.read_dir().unwrap().flatten().map(|entry| entry.path());
    for shared in paths.filter(|path| path.is_dir()) {
        let Ok(lock) = File::open(shared.with_extension("lock")) else { continue };
        let used = lock.metadata().and_then(|own| own.modified()).unwrap();
        if used.elapsed().is_ok_and(|time| time > UNUSED_MAX) && lock.try_lock().is_ok() {
            remove(&shared);
        }
    }
}

#[test]
fn a_fixture_is_kept_until_an_input_changes_or_nothing_uses_it() {
    let [cache, sources] = [(); 2].map(|()| TempDir::new().unwrap());
    let [header, compiler] = ["a.h", "cc"].map(|name| sources.path().join(name));
    // Returns the file of the build that the cache has, or else makes `file`.
    let get = |name: &str, builder: &str, file: &str| {
        let inputs = Inputs::new(builder).sources(sources.path(), ".h").program(compiler.to_str().unwrap());
        let copy = copy_from(cache.path(), &[name], &inputs, |to| fs::write(to.join(file), "").unwrap());
        copy.path()
            .read_dir()
            .unwrap()
            .map(|own| own.unwrap().file_name().into_string().unwrap())
            .collect::<String>()
    };
    fs::write(&header, "1").unwrap();
    assert_eq!([get("a", "", "first"), get("a", "", "again")], ["first", "first"]);
    fs::write(&header, "2").unwrap();
    assert_eq!(get("a", "", "header"), "header");
    fs::write(&compiler, "").unwrap();
    assert_eq!([get("a", "", "compiler"), get("a", "-O2", "builder")], ["compiler", "builder"]);

    for entry in cache.path().read_dir().unwrap() {
        File::open(entry.unwrap().path()).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
    assert_eq!([get("b", "", "other"), get("a", "-O2", "removed")], ["other", "removed"]);
    assert_eq!(get("b", "", "again"), "other");
}
