//! A change of a source tree, as the contents of its files.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use suture_advisory::recipe::Releases;

use crate::error::BuildError;

/// The content of a file, if it exists.
pub type Content = Option<Rc<[u8]>>;

/// The old and the new content of each changed file.
pub type Changes = BTreeMap<PathBuf, [Content; 2]>;

/// A file with tests that comes with a fix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TestFile {
    /// Its path in the source tree.
    pub path: PathBuf,
    /// Its content before and after upstream's change.
    pub sides: [Content; 2],
    /// For Java, zip archives of the directories of tests that it may use.
    pub archives: Vec<Rc<[u8]>>,
}

impl TestFile {
    /// A file that needs no other tests.
    pub fn new((path, sides): (PathBuf, [Content; 2])) -> Self {
        Self { path, sides, archives: Vec::new() }
    }

    /// Both sides as text.
    pub fn texts(&self) -> [String; 2] {
        self.sides
            .each_ref()
            .map(|side| String::from_utf8_lossy(side.as_deref().unwrap_or_default()).into_owned())
    }
}

/// The published source of one component.
pub trait Upstream {
    /// The directory of a release, or of the running version.
    fn tree(&mut self, version: Option<&str>) -> Result<PathBuf, BuildError>;
    /// The changes between two releases, apart from files that no build reads.
    fn between(&mut self, releases: &Releases) -> Result<Changes, BuildError>;
}

/// The content of a file in a tree.
pub fn read(tree: &Path, file: &Path) -> Content {
    fs::read(tree.join(file)).ok().map(Into::into)
}

/// Those of these files that differ between two trees.
pub fn differing(trees: &[PathBuf; 2], files: impl IntoIterator<Item = PathBuf>) -> Changes {
    let all = files.into_iter().map(|file| (trees.each_ref().map(|tree| read(tree, &file)), file));
    all.filter(|([old, new], _)| old != new).map(|(sides, file)| (file, sides)).collect()
}

/// The directory of tests that a Java file is in: `src/test`, one like `src/test-jdk17`, or else `test` outside the sources.
pub fn java_tests(file: &Path) -> Option<&Path> {
    file.extension().filter(|end| *end == "java")?;
    let is_outside = |directory: &&Path| {
        directory.ends_with("test") && !directory.iter().any(|name| name == "java" || name == "src")
    };
    let is_inside = |directory: &&Path| {
        let rest = directory.file_name().and_then(|name| name.to_str()?.strip_prefix("test"));
        rest.is_some_and(|rest| !rest.starts_with(char::is_alphabetic))
            && directory.parent().is_some_and(|own| own.ends_with("src"))
    };
    file.ancestors().find(is_inside).or_else(|| file.ancestors().filter(is_outside).last())
}
