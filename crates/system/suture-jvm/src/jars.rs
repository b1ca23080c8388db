//! The jars of a JVM: those that it has open, even if they were replaced since, and the rest of its class path.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use suture_classes::copies::{self, Prints};
use suture_classes::jar::{Jar, ReaderAt, UNPACKED_BYTES_MAX};

use crate::process::{Jvm, reopen};
use crate::sources::{Archive, Sources};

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
pub struct Window(Arc<File>, Range<u64>);

impl ReaderAt for Window {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let start = self.1.start.saturating_add(offset);
        let len = self.1.end.saturating_sub(start).min(buffer.len() as u64) as usize;
        File::read_at(&self.0, &mut buffer[..len], start)
    }
}

impl Window {
    /// The whole of a file.
    pub fn of(file: &File) -> io::Result<Self> {
        Ok(Self(Arc::new(file.try_clone()?), 0..file.metadata()?.len()))
    }

    pub(crate) fn jar(&self) -> Option<Jar<Self>> {
        Jar::open(self.clone(), self.1.end.saturating_sub(self.1.start)).ok()
    }

    /// A jar and the jars in it, by the rest of their paths.
    pub(crate) fn parts(&self) -> Vec<(String, Self)> {
        let Some(jar) = self.jar() else { return Vec::new() };
        let nested = jar.nested().map(|(name, place)| (format!("!/{name}"), Self(self.0.clone(), place)));
        [(String::new(), self.clone())].into_iter().chain(nested).collect()
    }
}

/// Reads the directory of a jar or a `jmod`, and leaves the rest on disk.
pub fn open(path: &Path) -> Option<Jar<impl ReaderAt + use<>>> {
    Window::of(&reopen(path)?).ok()?.jar()
}

impl Jvm {
    /// Its jars, ascending by path.
    pub fn jars(&self) -> Vec<LoadedJar> {
        self.search("", &|_| vec![String::new()]).into_iter().map(|(jar, _)| jar).collect()
    }

    /// All that it takes classes from.
    pub fn sources(&self) -> Sources {
        let class_path = |jar: &Jar<Window>| {
            let mut manifest = jar.manifest().unwrap_or_default();
            ["class-path", "boot-class-path"].iter().filter_map(|name| manifest.remove(*name)).collect()
        };
        self.find_sources(&|file| {
            let found = remembered(file, "class path", &class_path).into_iter();
            found
                .filter_map(|[inner, _, urls]| inner.is_empty().then_some(urls))
                .collect::<Vec<_>>()
                .join(" ")
        })
    }

    /// The classes of each of its jars, such as `org/example/A;org/example/B;`. No name has a semicolon.
    pub fn classes_of_jars(&self) -> Vec<(LoadedJar, String)> {
        let of_jar = |jar: &Jar<Window>| {
            // A web archive compresses its jars.
            let stored: BTreeSet<_> = jar.nested().map(|(name, _)| name).collect();
            let compressed =
                jar.names().filter(|name| name.strip_suffix(".jar").is_some() && !stored.contains(name));
            let inner = compressed.flat_map(|name| jar.read(name)).flat_map(|content| {
                Jar::open(&content, content.len() as u64).map_or_default(|inner| classes(&inner))
            });
            classes(jar).into_iter().chain(inner).collect()
        };
        self.search("classes", &of_jar)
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
        let outer = wanted.path.split("!/").next()?;
        let Archive { path, file, .. } =
            self.sources().archives.into_iter().find(|archive| archive.path == outer)?;
        let whole = Window::of(&file).ok()?;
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
    pub(crate) fn search(
        &self,
        question: &str,
        find: &dyn Fn(&Jar<Window>) -> Vec<String>,
    ) -> Vec<(LoadedJar, String)> {
        let mut all = Vec::new();
        for Archive { path, file, .. } in self.sources().archives {
            for [inner, build_id, found] in remembered(&file, question, find) {
                all.push((LoadedJar { path: format!("{path}{inner}"), build_id }, found));
            }
        }
        all.sort_by(|one, other| one.0.path.cmp(&other.0.path));
        all
    }
}

/// The classes of a jar, and those of the application in it, which has a loader of its own.
fn classes(jar: &Jar<impl ReaderAt>) -> [String; 2] {
    let mut parts = [BTreeSet::new(), BTreeSet::new()];
    for class in
        jar.names().filter_map(|name| name.strip_suffix(".class")).filter(|name| !name.ends_with("-info"))
    {
        let versioned = class.strip_prefix("META-INF/versions/").and_then(|rest| rest.split_once('/'));
        let inner = class.split_once("-INF/classes/");
        parts[usize::from(inner.is_some())].insert(versioned.or(inner).map_or(class, |(_, rest)| rest));
    }
    parts.map(|names| names.into_iter().flat_map(|name| [name, ";"]).collect())
}

/// What `find` gives for a jar and for the jars in it.
pub(crate) fn remembered(
    file: &File,
    question: &str,
    find: &dyn Fn(&Jar<Window>) -> Vec<String>,
) -> Vec<Found> {
    let (Ok(metadata), Ok(whole)) = (file.metadata(), Window::of(file)) else { return Vec::new() };
    let key = (metadata.dev(), metadata.ino(), metadata.ctime(), metadata.ctime_nsec());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if known.len() == KNOWN_MAX {
        known.clear();
    }
    let found = known.entry((key, question.to_owned())).or_insert_with(|| {
        let jars = whole.parts().into_iter().filter_map(|(inner, part)| Some((inner, part.jar()?)));
        jars.flat_map(|(inner, jar)| {
            find(&jar).into_iter().map(move |found| [inner.clone(), jar.build_id(), found])
        })
        .collect()
    });
    found.clone()
}
