//! Cuts the test files of a Go package down to some tests and the declarations that those need.
//!
//! Upstream's tests are written for another version, so a whole file seldom compiles, and a whole package takes long.
//! Each build compiles the package itself again, so the tests of several releases share one wherever they can.

mod parts;
mod program;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use self::parts::{Kind, Part, changed, parse};
pub use self::parts::{changed_tests, is_in_word, opaque_length, words};
pub(crate) use self::program::Program;

/// A test file.
pub struct File {
    name: String,
    package: String,
    constraint: Option<String>,
    parts: Vec<Part>,
    /// The declarations that differ from those of an earlier text. They take precedence over all others.
    changed: BTreeSet<Kind>,
}

impl File {
    /// Reads a file. What it changes of an `old` text counts before any other version.
    pub fn new(name: &str, old: Option<&str>, text: &str) -> Self {
        let parts = parse(text);
        let line = |start| text.lines().find_map(|line| line.strip_prefix(start));
        Self {
            name: name.to_owned(),
            package: line("package ").and_then(|rest| words(rest).next()).unwrap_or_default().to_owned(),
            constraint: line("//go:build ").map(str::to_owned),
            changed: old.map_or_default(|old| changed(&parse(old), &parts)),
            parts,
        }
    }

    /// The numbers of the imports that a declaration uses.
    fn imports(&self, user: &Part) -> impl Iterator<Item = usize> {
        let is_used = |name: &String| user.words().contains(&format!("{name}."));
        (0..self.parts.len()).filter(move |number| {
            matches!(&self.parts[*number].kind, Kind::Import(names) if names.is_empty() || names.iter().any(is_used))
        })
    }

    /// Equal for the same declaration in another version of the file.
    fn digest(&self, part: &Part) -> u64 {
        let imports: Vec<_> = self.imports(part).map(|number| self.parts[number].lines()).collect();
        let form = (&self.name, &self.package, &self.constraint, imports, part.lines());
        BuildHasherDefault::<DefaultHasher>::default().hash_one(form)
    }
}

/// A file and a part of it.
type Place = (usize, usize);

/// The test files of one release, above those of the running version.
pub struct Suite {
    /// The tree of the release whose files the tests read, and its directory there.
    pub(crate) data: (PathBuf, PathBuf),
    /// Each with its layer. Of several declarations with one name, those in the highest layer count.
    files: Vec<(usize, Rc<File>)>,
    /// The parts that don't compile, with the compiler's message.
    broken: BTreeMap<Place, String>,
}

/// The tests of one package.
pub struct Package {
    /// Its import path.
    pub import: String,
    /// Its directory, as a fix names it.
    pub place: PathBuf,
    /// Its test files, by the numbers of their suites.
    pub suites: BTreeMap<usize, Suite>,
    /// The suite and the name of each test to run.
    pub tests: Vec<(usize, String)>,
    /// Whether a failure counts only if it repeats.
    pub repeats: bool,
}

/// The declarations that each word brings in.
type Index<'s> = BTreeMap<&'s str, Vec<Place>>;

/// What one test needs. Equal tests of two releases have equal meanings.
#[derive(Debug, Default)]
struct Needs {
    /// Its name and its digest, unless the name has several declarations.
    own: Option<(String, u64)>,
    /// Each declaration, by its digest.
    places: BTreeMap<u64, Place>,
    /// The digests of the declarations that each of its words stands for.
    meanings: BTreeMap<String, BTreeSet<u64>>,
    /// Those of the variables that use functions of the tests. They may take long to compute, or fail.
    computed: BTreeSet<u64>,
}

impl Suite {
    /// The tests will run in this directory of a release's tree.
    pub fn new(tree: &Path, directory: &Path) -> Self {
        Self { data: (tree.to_owned(), directory.to_owned()), files: Vec::new(), broken: BTreeMap::new() }
    }

    /// Adds a file.
    pub fn add(&mut self, layer: usize, file: Rc<File>) {
        self.files.push((layer, file));
    }

    fn part(&self, (file, part): Place) -> &Part {
        &self.files[file].1.parts[part]
    }

    fn index(&self) -> Index<'_> {
        let mut best = BTreeMap::<_, (_, Vec<Place>)>::new();
        for (at, (layer, file)) in self.files.iter().enumerate() {
            for (number, part) in file.parts.iter().enumerate() {
                let receiver =
                    if let Kind::Method(receiver, _) = &part.kind { receiver.as_str() } else { "" };
                // Another version of a helper may compile. That of a test would show something else.
                let is_usable = part.kind.is_test() || !self.broken.contains_key(&(at, number));
                let rank = (is_usable, file.changed.contains(&part.kind), layer);
                for name in part.kind.names() {
                    // Each file may have an `init` of its own.
                    let own = (name == "init").then_some(&file.name);
                    let key = (&file.package, receiver, name.as_str(), own);
                    let (top, places) = best.entry(key).or_insert((rank, Vec::new()));
                    if rank > *top {
                        (*top, *places) = (rank, Vec::new());
                    }
                    places.extend((rank == *top).then_some((at, number)));
                }
            }
        }
        let types: BTreeSet<_> = best.keys().filter(|key| key.1.is_empty()).map(|key| key.2).collect();
        let mut index = Index::new();
        for ((_, receiver, name, _), (_, places)) in best {
            // A type of the tests may need any of its methods for an interface.
            index.entry(if types.contains(receiver) { receiver } else { name }).or_default().extend(places);
        }
        index
    }

    /// The error is the compiler's message about a declaration that the test needs.
    fn needs(&self, index: &Index<'_>, test: &str) -> Result<Needs, String> {
        let (mut needs, mut pending) = (Needs::default(), vec![test, "TestMain", "init"]);
        let is_function = |word: &String| {
            let mut all = index.get(word.as_str()).into_iter().flatten();
            all.any(|place| matches!(self.part(*place).kind, Kind::Function(_)))
        };
        while let Some(word) = pending.pop() {
            if needs.meanings.contains_key(word) {
                continue;
            }
            let mut meaning = BTreeSet::new();
            for place in index.get(word).into_iter().flatten() {
                let part = self.part(*place);
                match self.broken.get(place) {
                    // If the test uses it, the next attempt shows that.
                    Some(_) if matches!(part.kind, Kind::Method(..)) || part.kind.names().len() > 1 => {}
                    Some(why) => return Err(why.clone()),
                    None => {
                        let digest = self.files[place.0].1.digest(part);
                        meaning.insert(digest);
                        needs.places.insert(digest, *place);
                        if matches!(part.kind, Kind::Variables(_)) && part.words().iter().any(is_function) {
                            needs.computed.insert(digest);
                        }
                        let words = part.words().iter().map(String::as_str);
                        pending.extend(words.filter(|word| index.contains_key(word)));
                    }
                }
            }
            needs.meanings.insert(word.to_owned(), meaning);
        }
        let own = needs.meanings.get(test).filter(|meaning| meaning.len() == 1).and_then(BTreeSet::first);
        Ok(Needs { own: own.map(|digest| (test.to_owned(), *digest)), ..needs })
    }
}
