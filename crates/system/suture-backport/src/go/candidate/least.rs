//! Ports of chosen declarations with what those need to compile: the smallest port of a fix, and a port with a later repair.
//!
//! Each declaration is taken whole from one release, so nothing conflicts. All other changes since the running
//! version stay out, also those of the functions that it calls.

use std::collections::BTreeSet;
use std::rc::Rc;

use semver::Version;

use super::super::code::{Key, Kind, Package};
use super::super::merge::declarations::{with_imports, with_old_packages};
use super::super::outline::{Declaration, Outline, is_exported, select};
use super::super::reach::{Extent, Keys, Reach};
use super::super::reference::{Reference, filtered, is_stamp, shown};
use super::super::source::changed_declarations;
use super::super::trees::{ModulePath, Trees, Versions};
use super::choice::PART_MAX;
use super::standard::{changed, outlines, texts};
use super::{Candidate, Compared, FileChange, Method};
use suture_builder::BuildError;
use suture_builder::go::files::is_go;

/// Names with their packages.
#[derive(Default)]
struct Words(BTreeSet<(String, Option<ModulePath>)>);

impl Words {
    fn key(owner: &ModulePath, name: &str) -> (String, Option<ModulePath>) {
        (name.to_owned(), (!is_exported(name)).then_some(owner.clone()))
    }

    fn add<'w>(&mut self, owner: &ModulePath, names: impl IntoIterator<Item = &'w String>) {
        self.0.extend(names.into_iter().map(|name| Self::key(owner, name)));
    }

    fn has(&self, owner: &ModulePath, name: &str) -> bool {
        self.0.contains(&Self::key(owner, name))
    }
}

/// The declarations that a release changes in the `near` code of a package, or that give other values to what it reads.
fn near_changes(near: &Reach, owner: &ModulePath, [old, new]: &[Rc<Package>; 2]) -> BTreeSet<Key> {
    let items = near.keys[owner].iter().flat_map(|key| new.get(key));
    let state =
        items.flat_map(|item| item.members.iter().chain((item.kind == Kind::Value).then_some(&**item)));
    let read: BTreeSet<_> = state.map(|one| &one.key.name).filter(|name| near.reads(owner, name)).collect();
    let changes_default = |key: &Key| {
        let mut versions = old.get(key).iter().zip(new.get(key));
        versions.any(|(old, new)| {
            old.assigned.symmetric_difference(&new.assigned).any(|(name, _)| read.contains(name))
        })
    };
    let is_near = |key: &Key| {
        let is_reached = near.keys[owner].contains(key) && old.differs(new, key, Some(&near.words));
        (is_reached || changes_default(key)) && !new.get(key).iter().any(is_stamp)
    };
    old.changed(new).into_iter().filter(is_near).collect()
}

impl Candidate {
    /// That part of this upgrade. `None` if it is too large.
    pub(super) fn least(
        &self,
        trees: &mut Trees<'_>,
        reference: &Reference,
        roots: Keys,
    ) -> Result<Option<Self>, BuildError> {
        let fixed = trees.required(&self.module, &self.version)?.linked;
        let before = reference.before.as_ref().map(|before| trees.required(&self.module, before));
        let before = before.transpose()?.unwrap_or_default().linked;
        let (near, mut kept) = (reference.reach(trees, (roots, Extent::Near), &self.version)?, Keys::new());
        for owner in near.keys.keys() {
            let sides = [trees.code(owner, &before)?, trees.code(owner, &fixed)?];
            kept.insert(owner.clone(), near_changes(&near, owner, &sides));
        }
        self.only(trees, reference, kept, PART_MAX)
    }

    /// The declarations that it changes, as a later release has them.
    pub(in super::super) fn repaired(
        &self,
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        reference: &Reference,
        release: &Version,
    ) -> Result<Option<Self>, BuildError> {
        let mut own = Keys::new();
        for owner in self.packages.keys() {
            let texts = texts(self, owner);
            own.insert(
                owner.clone(),
                changed(&outlines(&texts)).into_iter().flat_map(Declaration::keys).collect(),
            );
        }
        let whole = Self::between(trees, compared, &self.module, None, release, &reference.packages)?;
        Self { has_repairs: true, ..whole }.only(trees, reference, own, self.size() + PART_MAX)
    }

    /// These declarations of an upgrade, with what they need.
    fn only(
        &self,
        trees: &mut Trees<'_>,
        reference: &Reference,
        mut kept: Keys,
        limit: usize,
    ) -> Result<Option<Self>, BuildError> {
        let fixed = trees.required(&self.module, &self.version)?.linked;
        loop {
            let size = kept.values().flatten().count();
            if size > limit {
                return Ok(None);
            }
            self.add_needed(trees, reference, &fixed, &mut kept)?;
            if kept.values().flatten().count() == size {
                break;
            }
        }
        tracing::debug!(least = ?shown(&kept));
        let mut least = Self { method: Method::Backport, ..self.clone() };
        least.files.retain_mut(|file| kept.get(&file.owner).is_some_and(|keys| file.keep_only(keys)));
        least.packages.retain(|owner, _| least.files.iter().any(|file| file.owner == *owner));
        Ok(Some(least))
    }

    /// Adds what the `kept` declarations can't compile without, and the code that must change together with them.
    fn add_needed(
        &self,
        trees: &mut Trees<'_>,
        reference: &Reference,
        fixed: &Versions,
        kept: &mut Keys,
    ) -> Result<(), BuildError> {
        let universe =
            reference.reach(trees, (filtered(kept, |_, _| true), Extent::Near), &self.version)?.keys;
        let (mut used, mut broken) = (Words::default(), Words::default());
        for (owner, keys) in &*kept {
            let [old, new] = [trees.code(owner, &Versions::new())?, trees.code(owner, fixed)?];
            for key in keys {
                used.add(owner, new.get(key).iter().flat_map(|item| item.words()));
                // A new function or type concerns no other code, but a new variable or field needs the code that sets it.
                if !old.get(key).is_empty() || new.get(key).iter().any(|item| item.kind == Kind::Value) {
                    broken.add(owner, old.incompatible(&new, key));
                }
            }
        }
        for owner in self.files.iter().map(|file| &file.owner).collect::<BTreeSet<_>>() {
            let [old, new] = [trees.code(owner, &Versions::new())?, trees.code(owner, fixed)?];
            let is_needed = |key: &Key| {
                let is_used = universe.get(owner).is_some_and(|all| all.contains(key))
                    && old.incompatible(&new, key).into_iter().any(|name| used.has(owner, name));
                let mut words = old.get(key).iter().chain(new.get(key)).flat_map(|item| item.words());
                is_used || universe.contains_key(owner) && words.any(|word| broken.has(owner, word))
            };
            let own = kept.entry(owner.clone()).or_default();
            own.extend(old.changed(&new).into_iter().filter(is_needed));
            if !own.is_empty() {
                let texts = texts(self, owner);
                let sides = outlines(&texts);
                let groups =
                    changed(&sides).into_iter().filter(|one| one.keys().any(|key| own.contains(&key)));
                let members: Vec<_> = groups.flat_map(Declaration::keys).collect();
                own.extend(members.into_iter().filter(|key| old.differs(&new, key, None)));
            }
        }
        Ok(())
    }
}

impl FileChange {
    /// Keeps only the changes of these declarations, and returns whether it has any.
    fn keep_only(&mut self, kept: &BTreeSet<Key>) -> bool {
        if !is_go(&self.path) {
            return kept.iter().any(Key::is_other_files);
        }
        let [old, new] = self.texts();
        let (before, mut after) = (Outline::of(&old), Outline::of(&new));
        after.preamble = if self.new.is_some() { after.preamble } else { before.preamble };
        let is_kept = |one: &Declaration<'_>| one.keys().any(|key| kept.contains(&key));
        let taken: String =
            after.declarations.iter().filter(|one| is_kept(one)).map(|one| one.text).collect();
        let text = with_old_packages(&select(&before, &after, &is_kept), &old, &taken);
        // The declarations that stay old may need an import that the release has dropped.
        let text = with_imports(&with_imports(&text, [&old, &old, &new]), [&new, &new, &old]);
        self.declarations = changed_declarations(&old, &text);
        self.new = Some(text.into_bytes().into());
        !self.declarations.is_empty()
    }
}
