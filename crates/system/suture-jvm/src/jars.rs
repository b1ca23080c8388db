//! The jars of a JVM: those that it has open, even if they were replaced since, and the rest of its class path.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use suture_classes::jar::{Jar, ReaderAt};

use crate::process::{Jvm, reopen};

const KNOWN_MAX: usize = 10_000;

/// Device, inode and the time of the last change.
type FileKey = (u64, u64, i64, i64);
/// For each file, its build-id and those of the jars in it, by the rest of their paths.
static KNOWN: Mutex<BTreeMap<FileKey, Vec<(String, String)>>> = Mutex::new(BTreeMap::new());

/// A jar of a JVM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadedJar {
    /// Its path. That of a nested one is `OUTER!/INNER`.
    pub path: String,
    /// Its build-id.
    pub build_id: String,
}

impl LoadedJar {
    /// Its file name.
    pub fn name(&self) -> &str {
        self.path.trim_end_matches(" (deleted)").rsplit('/').next().unwrap_or_default()
    }

    /// Whether a file name is that of this jar, apart from the version.
    pub fn is_version_of(&self, name: &str) -> bool {
        fn stem(name: &str) -> &str {
            let version = name
                .match_indices('-')
                .find(|(at, _)| name[at + 1..].starts_with(|first: char| first.is_ascii_digit()));
            version.map_or(name.trim_end_matches(".jar"), |(at, _)| &name[..at])
        }
        stem(self.name()) == stem(name)
    }
}

/// A part of a file.
#[derive(Clone)]
struct Window(Arc<File>, Range<u64>);

impl ReaderAt for Window {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let start = self.1.start.saturating_add(offset);
        let len = self.1.end.saturating_sub(start).min(buffer.len() as u64) as usize;
        File::read_at(&self.0, &mut buffer[..len], start)
    }
}

impl Window {
    fn jar(&self) -> Option<Jar<Self>> {
        Jar::open(self.clone(), self.1.end.saturating_sub(self.1.start)).ok()
    }
}

/// Reads the directory of a jar or a `jmod`, and leaves the rest on disk.
pub fn open(path: &Path) -> Option<Jar<impl ReaderAt + use<>>> {
    let file = reopen(path)?;
    let len = file.metadata().ok()?.len();
    Window(Arc::new(file), 0..len).jar()
}

impl Jvm {
    /// Its jars, ascending by path.
    pub fn jars(&self) -> Vec<LoadedJar> {
        let is_jar = |path: &str| {
            Path::new(path.trim_end_matches(" (deleted)"))
                .extension()
                .is_some_and(|end| end == "jar" || end == "war")
        };
        let open = self
            .descriptors()
            .filter(|(_, path)| is_jar(path))
            .filter_map(|(descriptor, path)| Some((path, reopen(&descriptor)?)));
        let (mut jars, mut seen, mut replaced) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        let listed = self
            .class_path()
            .into_iter()
            .filter_map(|path| self.open(Path::new(&path)).map(|file| (path, file)));
        for (path, file) in open.chain(listed) {
            let Ok(metadata) = file.metadata() else { continue };
            let key = (metadata.dev(), metadata.ino(), metadata.ctime(), metadata.ctime_nsec());
            // The process goes on reading a replaced jar, and never sees the new one.
            replaced.extend(
                path.strip_suffix(" (deleted)")
                    .map(|path| path.rsplit('/').next().unwrap_or_default().to_owned()),
            );
            if metadata.nlink() > 0 && replaced.contains(path.rsplit('/').next().unwrap_or_default())
                || !seen.insert(key)
            {
                continue;
            }
            let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
            if known.len() == KNOWN_MAX {
                known.clear();
            }
            let ids = known.entry(key).or_insert_with(|| ids(&Window(Arc::new(file), 0..metadata.len())));
            jars.extend(
                ids.iter()
                    .map(|(inner, id)| LoadedJar { path: format!("{path}{inner}"), build_id: id.clone() }),
            );
        }
        jars.sort_by(|one, other| one.path.cmp(&other.path));
        jars
    }

    /// The JVM opens these only when it first needs them.
    fn class_path(&self) -> Vec<String> {
        let (arguments, environment) = (self.texts("cmdline"), self.texts("environ"));
        let is_option =
            |word: &String| ["-cp", "-classpath", "--class-path", "-jar"].contains(&word.as_str());
        let given = arguments.windows(2).find(|pair| is_option(&pair[0])).map(|pair| pair[1].as_str());
        let given = given.or_else(|| environment.iter().find_map(|own| own.strip_prefix("CLASSPATH=")));
        let expanded = |entry: &str| {
            let Some(directory) = entry.strip_suffix('*') else { return vec![entry.to_owned()] };
            let root = File::open(self.path(if directory.starts_with('/') { "root" } else { "cwd" }));
            let files = root.and_then(|root| {
                std::fs::read_dir(format!("/proc/self/fd/{}/{directory}", root.as_raw_fd()))
            });
            let files = files
                .into_iter()
                .flatten()
                .flatten()
                .filter(|file| file.path().extension().is_some_and(|end| end == "jar"));
            files.map(|file| format!("{directory}{}", file.file_name().to_string_lossy())).collect()
        };
        given.into_iter().flat_map(|all| all.split(':')).flat_map(expanded).collect()
    }
}

fn ids(whole: &Window) -> Vec<(String, String)> {
    let Some(jar) = whole.jar() else { return Vec::new() };
    let nested = jar.nested().filter_map(|(name, place)| {
        Some((format!("!/{name}"), Window(whole.0.clone(), place).jar()?.build_id()))
    });
    [(String::new(), jar.build_id())].into_iter().chain(nested).collect()
}
