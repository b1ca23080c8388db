//! Finds the files that a JVM takes classes from: those that it has open, and those that it opens when it needs them.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::class_path::{self, Entry};
use crate::process::{Jvm, read, reopen};

const DELETED: &str = " (deleted)";
const ARCHIVES: [&str; 5] = ["jar", "war", "ear", "nar", "jpi"];
/// The most entries of a class path, and of a directory on it.
const ENTRIES_MAX: usize = 50_000;
/// An empty entry of a class path stands for the working directory, which for a daemon is the root. These are no Java packages.
const SYSTEM: [&str; 17] = [
    "bin", "boot", "dev", "etc", "home", "lib", "media", "mnt", "opt", "proc", "root", "run", "srv", "sys",
    "tmp", "usr", "var",
];

/// All that a JVM takes classes from, apart from its runtime.
#[derive(Debug, Default)]
pub struct Sources {
    /// Its main class or module, or the file name of its main jar.
    pub main: String,
    /// Its jars, ascending by path.
    pub archives: Vec<Archive>,
    /// The directories on its class path.
    pub directories: Vec<Directory>,
    /// The paths that can't be examined, each with the reason.
    pub unreadable: Vec<(String, String)>,
}

/// The file of a jar.
#[derive(Debug)]
pub struct Archive {
    /// Its path, as `/proc` shows it.
    pub path: String,
    /// The file that the JVM reads, even if that was replaced since.
    pub file: File,
    /// Whether the JVM has opened it.
    pub is_open: bool,
    /// Whether an option or a manifest names it.
    pub is_listed: bool,
}

/// A directory on a class path.
#[derive(Debug)]
pub struct Directory {
    /// Its path, as `/proc` shows it.
    pub path: String,
    place: File,
}

impl Directory {
    /// Whether it has a class of a package, such as `org/example`.
    pub(crate) fn has_package(&self, package: &str) -> bool {
        let entries =
            fs::read_dir(link(&self.place).join(package.trim_start_matches('/'))).into_iter().flatten();
        entries
            .flatten()
            .take(ENTRIES_MAX)
            .any(|entry| entry.path().extension().is_some_and(|end| end == "class"))
    }

    fn walk(&self) -> impl Iterator<Item = Result<walkdir::DirEntry, walkdir::Error>> {
        let may_be_package = |entry: &walkdir::DirEntry| {
            let name = entry.file_name().to_string_lossy();
            !(name.starts_with('.') || self.path == "/" && entry.depth() == 1 && SYSTEM.contains(&&*name))
        };
        walkdir::WalkDir::new(link(&self.place)).follow_links(true).into_iter().filter_entry(may_be_package)
    }

    /// The contents of its class files, as far as they can be read.
    pub(crate) fn class_files(&self) -> impl Iterator<Item = Vec<u8>> {
        let entries = self.walk().take(ENTRIES_MAX).flatten();
        let classes = entries.filter(|entry| entry.path().extension().is_some_and(|end| end == "class"));
        classes.filter_map(|entry| read(reopen(entry.path())?))
    }

    /// False if it is known to have only other files, such as settings.
    pub fn may_have_classes(&self) -> bool {
        self.walk().enumerate().any(|(count, entry)| match entry {
            _ if count == ENTRIES_MAX => true,
            Ok(entry) => entry.path().extension().is_some_and(|end| end == "class"),
            Err(error) => error.io_error().is_some_and(|error| !is_absent(error)),
        })
    }
}

impl Jvm {
    /// Its main class or module, or the absolute path of its main jar. Empty if its arguments name none.
    pub fn main(&self) -> String {
        let (entries, main) = self.class_path();
        match entries.last() {
            Some(Entry::Path(jar)) if !main.is_empty() && file_name(jar) == main => {
                let path = fs::read_link(self.path("cwd")).unwrap_or_default().join(jar);
                path.components().collect::<PathBuf>().display().to_string()
            }
            _ => main,
        }
    }

    fn class_path(&self) -> (Vec<Entry>, String) {
        let options =
            |path: &str| Some(String::from_utf8_lossy(&read(self.open(Path::new(path))?)?).into_owned());
        class_path::entries(&self.texts("cmdline"), &self.texts("environ"), &options)
    }

    /// `named_by` gives the attribute `Class-Path` of a jar.
    pub(crate) fn find_sources(&self, named_by: &dyn Fn(&File) -> String) -> Sources {
        // A jar may have been renamed, as to `lib.jar.old`.
        let is_archive = |path: &str| {
            let mut endings = file_name(path).split('.').skip(1);
            endings.any(|ending| {
                ARCHIVES.iter().any(|known| ending.trim_end_matches('~').eq_ignore_ascii_case(known))
            })
        };
        let (mut pending, main) = self.class_path();
        let mut found = Sources { main, ..Sources::default() };
        let (mut files, mut entries) = (BTreeSet::new(), BTreeSet::new());
        let mut add = |archive: Archive, found: &mut Sources| {
            if let Some(known) = found.archives.iter_mut().find(|known| known.path == archive.path) {
                known.is_listed |= archive.is_listed;
            }
            // The process keeps reading a replaced jar, and never sees the new one.
            let hides = |known: &Archive| known.path.strip_suffix(DELETED) == Some(&archive.path);
            if !archive.is_open && found.archives.iter().any(hides)
                || archive.file.metadata().is_ok_and(|file| !files.insert((file.dev(), file.ino())))
            {
                return Vec::new();
            }
            let more = class_path::of_manifest(
                &self.inside(Path::new(&archive.path)).to_string_lossy(),
                &named_by(&archive.file),
            );
            found.archives.push(archive);
            more
        };
        for (descriptor, path) in self.descriptors().filter(|(_, path)| is_archive(path)) {
            match reopen(&descriptor) {
                // A log may be named `app.jar.log`.
                Some(file) if !is_jar(&path) && !begins_like_a_jar(&file) => {}
                Some(file) => {
                    pending.extend(add(Archive { path, file, is_open: true, is_listed: false }, &mut found));
                }
                None if descriptor.is_file() => {
                    found.unreadable.push((path, "it can't be opened".to_owned()));
                }
                None => {}
            }
        }
        while let Some(entry) = pending.pop() {
            let (Entry::Path(path) | Entry::Jars(path) | Entry::Applications(path) | Entry::Unreadable(path)) =
                &entry;
            if entries.len() + pending.len() > ENTRIES_MAX {
                found.unreadable.push((path.clone(), "the class path has too many entries".to_owned()));
                break;
            }
            if !entries.insert(entry.clone()) {
                continue;
            }
            let more = match &entry {
                Entry::Unreadable(_) => {
                    Err(io::Error::other("this file of options is missing or unreadable"))
                }
                Entry::Jars(_) => self
                    .children(path)
                    .map(|all| all.into_iter().filter(|path| is_jar(path)).map(Entry::Path).collect()),
                Entry::Applications(_) => {
                    self.children(path).map(|all| all.into_iter().flat_map(application).collect())
                }
                Entry::Path(_) => self.locate(Path::new(path)).and_then(|place| {
                    let shown = fs::read_link(link(&place))?.display().to_string();
                    if place.metadata()?.is_dir() {
                        found.directories.push(Directory { path: shown, place });
                        return Ok(vec![Entry::Jars(
                            Path::new(path).join("BOOT-INF/lib").display().to_string(),
                        )]);
                    }
                    let file = reopen(&link(&place)).ok_or_else(|| io::Error::other("it can't be opened"))?;
                    Ok(add(Archive { path: shown, file, is_open: false, is_listed: true }, &mut found))
                }),
            };
            match more {
                Ok(more) => pending.extend(more),
                // The JVM skips such an entry too.
                Err(error) if is_absent(&error) => {}
                Err(error) => found.unreadable.push((path.clone(), error.to_string())),
            }
        }
        found.archives.sort_by(|one, other| one.path.cmp(&other.path));
        found
    }

    fn children(&self, directory: &str) -> io::Result<Vec<String>> {
        let directory = Path::new(directory);
        let entries = fs::read_dir(link(&self.locate(directory)?))?.take(ENTRIES_MAX + 1);
        entries.map(|entry| Ok(directory.join(entry?.file_name()).display().to_string())).collect()
    }
}

fn application(path: String) -> Vec<Entry> {
    if path.strip_suffix(".war").is_some() {
        return vec![Entry::Path(path)];
    }
    vec![Entry::Jars(format!("{path}/WEB-INF/lib")), Entry::Path(format!("{path}/WEB-INF/classes"))]
}

fn is_jar(path: &str) -> bool {
    Path::new(file_name(path)).extension().is_some_and(|end| end.eq_ignore_ascii_case("jar"))
}

fn begins_like_a_jar(file: &File) -> bool {
    use std::os::unix::fs::FileExt as _;
    let mut start = [0; 4];
    // Spring Boot can put a start script before the archive.
    file.read_exact_at(&mut start, 0).is_ok()
        && (suture_classes::jar::is_one(&start) || start.starts_with(b"#!"))
}

fn file_name(path: &str) -> &str {
    path.trim_end_matches(DELETED).rsplit('/').next().unwrap_or_default()
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

fn link(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}
