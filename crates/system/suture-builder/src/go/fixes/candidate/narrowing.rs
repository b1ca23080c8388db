//! Candidates that leave out a part of a release, each with evidence that the fix isn't in that part.

use std::collections::BTreeSet;
use std::fs;

use suture_advisory::incoming::{FixLink, FixLocation};

use super::super::outline::Declaration;
use super::super::trees::{Trees, Versions};
use super::super::{blame, reach, source};
use super::standard::{is_called, outlines};
use super::{Candidate, FileChange, Method};
use crate::error::BuildError;
use crate::go::files::{go_files, is_go};
use crate::ports::commits::Repositories;

impl Candidate {
    /// The commits whose messages name the advisory. They must make all changes of this one in the vulnerable packages.
    pub(super) fn announced(
        &self,
        trees: &mut Trees<'_>,
        fix: &FixLocation,
        git: &mut Repositories,
    ) -> Option<Self> {
        let link = fix.announcement.clone().filter(|_| fix.commits.is_empty())?;
        let named: Vec<_> = self.named(fix).filter(|file| file.old != file.new).collect();
        named.iter().find(|file| !file.declarations.is_empty())?;
        let linked = FixLocation { commits: vec![FixLink::Review(link)], ..fix.clone() };
        let picked = Self::pick(trees, &self.module, &linked, git).ok()??;
        let is_made = |file: &&FileChange| {
            picked.files.iter().any(|own| own.path == file.path && own.declarations == file.declarations)
        };
        named.iter().all(is_made).then_some(picked)
    }

    /// This one without the packages that no vulnerable or changed declaration leads to, if it has such packages.
    pub(super) fn reached(
        &self,
        trees: &mut Trees<'_>,
        fix: &FixLocation,
    ) -> Result<Option<Self>, BuildError> {
        let (mut kept, mut imports) = (BTreeSet::new(), BTreeSet::new());
        for package in &fix.packages {
            let changed = || self.named(fix).filter(|file| file.package == *package);
            let Some(FileChange { tree, owner, .. }) = changed().next() else { return Ok(None) };
            let read = |path| {
                let own = changed().filter(|file| tree.join(&file.path) == path);
                let changed = own.flat_map(|file| file.declarations.keys().cloned()).collect();
                Some(reach::File { changed, text: fs::read_to_string(path).ok()? })
            };
            let files =
                go_files(&tree.join(&owner.1)).map(read).collect::<Option<Vec<_>>>().unwrap_or_default();
            let Some(files) = reach::files(&files, fix) else { return Ok(None) };
            imports.extend(files.iter().flat_map(|file| source::imports(file.text.as_bytes())));
            kept.insert(owner.clone());
        }
        let versions: Versions = trees.required(&self.module, &self.version)?.0;
        let Some(imported) = trees.with_imports(&imports, &versions)? else { return Ok(None) };
        let (is_named, mut narrow) = (!kept.is_empty(), self.clone());
        kept.extend(imported);
        narrow.files.retain(|file| kept.contains(&file.owner));
        narrow.packages.retain(|package, _| kept.contains(package));
        Ok((is_named && narrow.files.len() < self.files.len()).then_some(narrow))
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
        let changed =
            self.named(fix).flat_map(|file| file.declarations.keys().map(|name| (&file.package, name)));
        let mut vulnerable = changed.filter(|(_, name)| fix.functions.contains(*name)).peekable();
        !program.is_empty()
            && vulnerable.peek().is_some()
            && vulnerable.all(|(package, name)| !has_function(program, package, name))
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
