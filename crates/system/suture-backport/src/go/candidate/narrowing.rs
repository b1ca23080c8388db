//! Candidates that leave out a part of a release, each with evidence that the fix isn't in that part.

use std::collections::BTreeSet;

use suture_advisory::incoming::FixLocation;

use super::super::code::Key;
use super::super::outline::{Declaration, connected};
use super::super::reach::{Extent, Keys};
use super::super::reference::{Names, Reference};
use super::super::trees::{Edited, Trees};
use super::super::{blame, source};
use super::sharing::added_fields;
use super::standard::{changed, is_called, outlines, texts};
use super::{Candidate, Compared, FileChange, Method};
use suture_builder::BuildError;
use suture_builder::go::files::is_go;
use suture_builder::go::modules::STANDARD;

impl Candidate {
    /// The names of the declarations that it changes.
    pub(in super::super) fn names(&self) -> Names {
        let mut all = Names::new();
        for file in &self.files {
            all.entry(file.owner.clone()).or_default().extend(file.declarations.keys().cloned());
        }
        all
    }

    pub(in super::super) fn size(&self) -> usize {
        self.files.iter().map(|file| file.declarations.len()).sum()
    }

    /// Its changes to the code that the `roots` and the `kept` declarations reach, and the changed users of those.
    /// `None` if they are more than the `limit`.
    pub(super) fn part(
        &self,
        trees: &mut Trees<'_>,
        reference: &Reference,
        (mut roots, mut kept): (Keys, Names),
        limit: usize,
    ) -> Result<Option<Self>, BuildError> {
        let (versions, count) = (trees.required(&self.module, &self.version)?.linked, |all: &Names| {
            all.values().flatten().count()
        });
        let changes = self.names();
        loop {
            for (owner, names) in &kept {
                let package = trees.code(owner, &versions)?;
                roots
                    .entry(owner.clone())
                    .or_default()
                    .extend(package.items.keys().filter(|key| names.contains(&key.name)).cloned());
            }
            let (reach, known) =
                (reference.reach(trees, (roots.clone(), Extent::Whole), &self.version)?, count(&kept));
            let differing = reference.differing(trees, &reach, &[&Edited::new()], &[&self.version])?;
            for (owner, keys) in differing.into_iter().filter(|(owner, _)| changes.contains_key(owner)) {
                let texts = texts(self, &owner);
                let sides = outlines(&texts);
                // A struct is no code, so a new field matters only where it is used.
                let has_unused_fields = |one: &&Declaration<'_>| {
                    let versions = sides
                        .iter()
                        .filter(|_| !one.is_function())
                        .find_map(|[old, new]| old.get(one).zip(new.get(one)));
                    versions
                        .and_then(|(old, new)| added_fields(old, new))
                        .is_some_and(|fields| fields.is_disjoint(&reach.words))
                };
                let edits: Vec<_> =
                    changed(&sides).into_iter().filter(|one| !has_unused_fields(one)).collect();
                kept.entry(owner)
                    .or_default()
                    .extend(connected(&keys.into_iter().map(|key| key.name).collect(), &edits));
                if count(&kept) > limit {
                    return Ok(None);
                }
            }
            if count(&kept) == known {
                break;
            }
        }
        let mut part = Self { method: Method::Backport, ..self.clone() };
        part.files.retain(|file| kept.contains_key(&file.owner));
        part.packages.retain(|owner, _| kept.contains_key(owner));
        for (owner, names) in &kept {
            part.keep(owner, names);
        }
        // A copy of the whole would only cost another trial.
        Ok(Some(if part.names() == changes && self.method == Method::Backport { self.clone() } else { part }))
    }

    /// The same with these further declarations of its release.
    pub(in super::super) fn with(
        &self,
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        reference: &Reference,
        lacking: &Keys,
    ) -> Result<Self, BuildError> {
        let mut more =
            Self::between(trees, compared, &self.module, None, &self.version, &reference.packages)?;
        more.files.retain(|file| lacking.contains_key(&file.owner) && is_go(&file.path));
        more.packages.retain(|owner, _| lacking.contains_key(owner));
        for (owner, keys) in lacking {
            more.keep(owner, &keys.iter().map(|key| key.name.clone()).collect());
        }
        let mut all = self.clone();
        all.files.extend(more.files);
        all.packages.extend(more.packages);
        Ok(all)
    }

    /// This upgrade without the exported methods that its old types have gained before the `last` release, which has
    /// the fix. Live values can't get such a method. A direct call of one then fails to compile.
    pub(super) fn without_earlier_methods(&self, last: &Self, fix: &FixLocation) -> Option<Self> {
        let mut narrow = Self { method: Method::Backport, ..self.clone() };
        for package in &fix.packages {
            let is_own = |file: &FileChange| file.package == *package && is_go(&file.path);
            let texts: Vec<_> =
                self.files.iter().filter(|file| is_own(file)).map(FileChange::texts).collect();
            let sides = outlines(&texts);
            let is_new = |key: &str| {
                let has = |side: usize| {
                    sides.iter().flat_map(|file| &file[side].declarations).any(|one| one.key.0 == key)
                };
                has(1) && !has(0)
            };
            let is_of_fix = |name: &&str| {
                last.files.iter().any(|file| is_own(file) && file.declarations.contains_key(*name))
            };
            let is_left = |one: &Declaration<'_>| {
                one.is_exported_method()
                    && is_new(&one.key.0)
                    && !is_new(&format!(".{}", one.receiver()))
                    && !one.names.iter().any(is_of_fix)
            };
            for (file, [_, new]) in narrow.files.iter_mut().filter(|file| is_own(file)).zip(&sides) {
                if new.declarations.iter().any(is_left) {
                    file.take(&|one| !is_left(one));
                }
            }
        }
        (narrow.files != self.files && is_called(last, fix)).then_some(narrow)
    }

    /// Whether it changes vulnerable functions, and this program has none of those.
    pub(in super::super) fn mends_only_absent(&self, fix: &FixLocation, program: &[u8]) -> bool {
        // An advisory that names only packages means all their functions.
        if fix.functions.is_empty() && !program.is_empty() {
            return self.named(fix).next().is_some()
                && self.named(fix).all(|file| file.changes_only_absent(program));
        }
        let changed =
            self.named(fix).flat_map(|file| file.declarations.keys().map(|name| (&file.package, name)));
        let mut vulnerable = changed.filter(|(_, name)| fix.functions.contains(*name)).peekable();
        !program.is_empty()
            && vulnerable.peek().is_some()
            && vulnerable.all(|(package, name)| !has_function(program, package, name))
    }

    /// Whether it has all declarations of a fix of Go, and changes only functions that this program lacks.
    /// Each such fix is one commit, so nothing else matters then.
    pub(in super::super) fn is_absent_from(&self, program: Option<&[u8]>, reference: &Reference) -> bool {
        let Some(program) = program.filter(|_| reference.module == STANDARD) else { return false };
        let names = self.names();
        let has = |(owner, keys): (_, &BTreeSet<Key>)| {
            names.get(owner).is_some_and(|names| keys.iter().all(|key| names.contains(&key.name)))
        };
        reference.is_located
            && reference.own.iter().all(has)
            && self.files.iter().all(|file| file.changes_only_absent(program))
    }

    fn named<'a>(&'a self, fix: &'a FixLocation) -> impl Iterator<Item = &'a FileChange> {
        self.files.iter().filter(|file| fix.packages.contains(&file.package))
    }
}

impl FileChange {
    /// Whether it only replaces a string with the number of one release by that of the next.
    pub(super) fn only_renumbers(&self, releases: [&str; 2]) -> bool {
        let [from, to] = releases.map(|release| format!("{}\"", release.trim_start_matches('v')));
        let [old, new] = self.texts();
        old != new && old.replace(&from, &to) == new
    }

    /// Whether it changes only functions, and this program has none of them.
    pub(in super::super) fn changes_only_absent(&self, program: &[u8]) -> bool {
        let text = String::from_utf8_lossy(self.new.as_deref().unwrap_or_default());
        let functions = source::declarations(&text).into_iter().filter(|lines| lines[0].starts_with("func "));
        let functions: BTreeSet<_> = functions.flat_map(|lines| source::declared(&lines)).collect();
        let is_absent =
            |name: &String| functions.contains(&**name) && !has_function(program, &self.package, name);
        !self.declarations.is_empty() && self.declarations.keys().all(is_absent)
    }
}

/// The runtime's table has the name of each function, inlined or not, between zero bytes.
fn has_function(program: &[u8], package: &str, name: &str) -> bool {
    memchr::memmem::find_iter(program, &format!(".{name}")).any(|at| {
        let start = memchr::memrchr(0, &program[..at]).map_or(0, |end| end + 1);
        let is_whole = program.get(at + name.len() + 1).is_none_or(|next| !next.is_ascii_alphanumeric());
        let head = String::from_utf8_lossy(&program[start..=at.min(start + 2 * package.len())]);
        is_whole && blame::is_of_package(&head, package)
    })
}
