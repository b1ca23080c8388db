//! The jars of a JVM: those that it has open, even if they were replaced since, and the rest of its class path.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use suture_classes::copies::{self, Prints};
use suture_classes::jar::{Jar, ReaderAt, UNPACKED_BYTES_MAX};

use crate::process::{Jvm, reopen};

const KNOWN_MAX: usize = 10_000;

/// Device, inode and the time of the last change.
type FileKey = (u64, u64, i64, i64);
/// The rest of a jar's path, its build-id, and something that was found in it.
type Found = [String; 3];
/// By file and question.
static KNOWN: Mutex<BTreeMap<(FileKey, String), Vec<Found>>> = Mutex::new(BTreeMap::new());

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

    /// A jar and the jars in it, by the rest of their paths.
    fn parts(&self) -> Vec<(String, Self)> {
        let Some(jar) = self.jar() else { return Vec::new() };
        let nested = jar.nested().map(|(name, place)| (format!("!/{name}"), Self(self.0.clone(), place)));
        [(String::new(), self.clone())].into_iter().chain(nested).collect()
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
        self.search("", &|_| vec![String::new()]).into_iter().map(|(jar, _)| jar).collect()
    }

    /// The files of its jars, each with its path.
    pub fn archives(&self) -> Vec<(String, Arc<File>)> {
        let mut all: Vec<_> = self.files().into_iter().map(|(path, _, whole)| (path, whole.0)).collect();
        all.sort_by(|one, other| one.0.cmp(&other.0));
        all
    }

    /// The classes in its jars that have the old code of the patch `id`.
    pub fn copies(&self, id: &str, prints: &Prints) -> Vec<(LoadedJar, String)> {
        self.search(id, &|jar| copies::find(jar, prints))
    }

    /// The content of its jar with this path or file name, even if that was replaced since.
    pub fn jar_content(&self, name: &str) -> Option<(LoadedJar, Vec<u8>)> {
        let wanted = self
            .jars()
            .into_iter()
            .find(|jar| jar.path.trim_end_matches(" (deleted)") == name || jar.name() == name)?;
        let (path, _, whole) = self.files().into_iter().find(|(path, ..)| wanted.path.starts_with(path))?;
        let (_, Window(file, place)) =
            whole.parts().into_iter().find(|(inner, _)| format!("{path}{inner}") == wanted.path)?;
        let mut content =
            vec![
                0;
                usize::try_from(place.end.checked_sub(place.start).filter(|len| *len <= UNPACKED_BYTES_MAX)?)
                    .ok()?
            ];
        File::read_exact_at(&file, &mut content, place.start).ok().map(|()| (wanted, content))
    }

    /// What `find` gives for each jar. That is remembered under the name of the `question`.
    fn search(&self, question: &str, find: &dyn Fn(&Jar<Window>) -> Vec<String>) -> Vec<(LoadedJar, String)> {
        let mut all = Vec::new();
        for (path, key, whole) in self.files() {
            let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
            if known.len() == KNOWN_MAX {
                known.clear();
            }
            let found = known.entry((key, question.to_owned())).or_insert_with(|| {
                let jars = whole.parts().into_iter().filter_map(|(inner, part)| Some((inner, part.jar()?)));
                jars.flat_map(|(inner, jar)| {
                    find(&jar).into_iter().map(move |own| [inner.clone(), jar.build_id(), own])
                })
                .collect()
            });
            all.extend(
                found.iter().cloned().map(|[inner, build_id, own]| {
                    (LoadedJar { path: format!("{path}{inner}"), build_id }, own)
                }),
            );
        }
        all.sort_by(|one, other| one.0.path.cmp(&other.0.path));
        all
    }

    fn files(&self) -> Vec<(String, FileKey, Window)> {
        let is_jar = |path: &str| {
            Path::new(path.trim_end_matches(" (deleted)"))
                .extension()
                .is_some_and(|end| end == "jar" || end == "war")
        };
        let open = self
            .descriptors()
            .filter(|(_, path)| is_jar(path))
            .filter_map(|(descriptor, path)| Some((path, reopen(&descriptor)?)));
        let (mut files, mut seen, mut replaced) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        let listed =
            self.class_path().into_iter().filter_map(|path| self.open(Path::new(&path))).filter_map(|file| {
                Some((
                    std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))
                        .ok()?
                        .display()
                        .to_string(),
                    file,
                ))
            });
        for (path, file) in open.chain(listed) {
            let Ok(metadata) = file.metadata() else { continue };
            let key = (metadata.dev(), metadata.ino(), metadata.ctime(), metadata.ctime_nsec());
            // The process goes on reading a replaced jar, and never sees the new one.
            replaced.extend(
                path.strip_suffix(" (deleted)")
                    .map(|path| path.rsplit('/').next().unwrap_or_default().to_owned()),
            );
            let is_hidden =
                metadata.nlink() > 0 && replaced.contains(path.rsplit('/').next().unwrap_or_default());
            if !is_hidden && seen.insert(key) {
                files.push((path, key, Window(Arc::new(file), 0..metadata.len())));
            }
        }
        files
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
