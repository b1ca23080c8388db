//! Lets a class that no rewriting can patch get its fixed form when it loads, with any fields, constants and new supertypes.
//!
//! The comparison then takes the fixed form for the old one, and each JVM that has loaded the class refuses the patch.
//! A loaded class can't lose members again, so it keeps that form after a revert. Old code that wouldn't link with it is deferred too.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::{FINAL, INTERFACE, PRIVATE, PROTECTED, PUBLIC, STATIC};
use suture_classfile::{Class, Error, Method, shown};
use suture_delta::Refusal;
use suture_delta::RefusalCode::UnresolvedReference;
use suture_delta::jvm::Fact;

use crate::findings::{Findings, RESTART};
use crate::graft::differs_only_in_lines;
use crate::lower::Lowered;
use crate::names;
use crate::numbered::is_numbered;
use crate::versions::{Classes, Versions, lineage};

/// Classes with names of their own, each with the refusal that it would get otherwise.
pub(crate) type Deferred = BTreeMap<String, String>;

/// A class, and those that it is nested in.
fn enclosing(class: &str) -> impl Iterator<Item = &str> {
    [class].into_iter().chain(class.rmatch_indices('$').map(|(end, _)| &class[..end]))
}

/// Adds the classes of these refusals, and returns whether any is new.
pub(crate) fn defer(deferred: &mut Deferred, refusals: &[Refusal], classes: &BTreeSet<String>) -> bool {
    let before = deferred.len();
    for Refusal { symbol, message, .. } in refusals {
        let path = symbol.split('(').next().unwrap_or_default().replace('.', "/");
        let owners = path.rsplit_once('/').map(|(owner, _)| owner).into_iter().chain([&*path]);
        // The numbers of the others change with the class around them.
        let is_named = |name: &&str| !name.split('$').skip(1).any(|part| part.starts_with(char::is_numeric));
        if let Some(class) = owners.flat_map(enclosing).filter(is_named).find(|name| classes.contains(*name))
        {
            deferred.entry(class.to_owned()).or_insert_with(|| format!("`{symbol}`: {message}"));
        }
    }
    deferred.len() > before
}

/// The deferred classes and those nested in them, as far as they change.
#[derive(Default)]
pub(crate) struct OnLoad {
    /// As the old jar has them.
    pub(crate) originals: Classes,
    added: BTreeSet<String>,
}

impl OnLoad {
    /// Puts their new forms among the `old` classes.
    pub(crate) fn take(
        deferred: &Deferred,
        old: &mut Classes,
        new: &Classes,
        findings: &mut Findings<'_>,
    ) -> Self {
        let (mut this, before) = (Self::default(), old.clone());
        for (name, class) in new {
            let Some(why) = enclosing(name).find_map(|own| deferred.get(own)) else { continue };
            match before.get(name) {
                Some(original)
                    if !deferred.contains_key(name) && differs_only_in_lines([original, class]) =>
                {
                    continue;
                }
                Some(original) => {
                    let why = format!("is loaded, so it can't get this change: {why}");
                    findings
                        .conditions
                        .insert((names::class(name), vec![Fact::Loaded(shown(name))], true), why);
                    this.originals.insert(name.clone(), original.clone());
                }
                // A loaded nest can't grow.
                None if !deferred.contains_key(names::outermost(name)) => continue,
                None => drop(this.added.insert(name.clone())),
            }
            old.insert(name.clone(), class.clone());
        }
        for original in this.originals.values() {
            for (class, what) in this.lost(original, [&before, new]) {
                let message = if class.name == original.name {
                    format!("its fixed form lacks {what}, which other code may need")
                } else {
                    format!("it needs {what} in its old form")
                };
                findings.refuse(
                    UnresolvedReference,
                    Some(class),
                    &names::class(&class.name),
                    &message,
                    RESTART,
                );
            }
        }
        findings.notes.extend(deferred.keys().map(|name| {
            format!(
                "{} gets its fixed form when it loads, and then keeps it after a revert",
                names::class(name)
            )
        }));
        this
    }

    /// What the fixed form of a class lacks. Each comes with a class of the old jar that needs it, which can be deferred too,
    /// or else with the class itself, if other jars can use it.
    fn lost<'c>(&self, old: &'c Class, [before, after]: [&'c Classes; 2]) -> Vec<(&'c Class, String)> {
        const OPEN: u16 = PUBLIC | PROTECTED;
        let above = |name: &str, side: &Classes| lineage(name, &|name| side.get(name).cloned());
        let (new, supertypes) = (&after[&old.name], above(&old.name, after));
        if let Some((name, _)) = above(&old.name, before)
            .iter()
            .find(|(name, _)| name != names::OBJECT && supertypes.iter().all(|own| own.0 != *name))
        {
            return vec![(old, format!("the supertype {}", names::class(name)))];
        }
        let (was, is) = (old.file.access, new.file.access);
        let has_heirs =
            was & PUBLIC != 0 || before.values().any(|own| own.parent.as_ref() == Some(&old.name));
        if (was ^ is) & INTERFACE != 0 || was & !is & PUBLIC != 0 || !was & is & FINAL != 0 && has_heirs {
            return vec![(old, "its modifiers".to_owned())];
        }
        // Compilers number their accessors, so one name may stand for another field afterwards.
        let is_renumbered =
            |own: &Method| is_numbered(own) && new.method(&own.name, &own.descriptor) != Some(own);
        let fields = old.fields.iter().map(|own| (&own.name, &own.descriptor, own.access, false));
        let methods =
            old.methods.iter().map(|own| (&own.name, &own.descriptor, own.access, is_renumbered(own)));
        let mut all = Vec::new();
        for (name, descriptor, was, is_renumbered) in fields.chain(methods) {
            let inherited = supertypes.iter().flat_map(|(_, class)| class);
            let mut owners = inherited.take(if *name == names::CONSTRUCTOR { 1 } else { usize::MAX });
            let is_kept = owners.find_map(|own| own.access_of(name, descriptor)).is_some_and(|is| {
                (was ^ is) & STATIC == 0
                    && !was & is & (PRIVATE | FINAL) == 0
                    && (was & !is & OPEN == 0 || is & PUBLIC != 0)
            });
            if is_kept && !is_renumbered {
                continue;
            }
            if old.file.access & PUBLIC != 0 && was & OPEN != 0 {
                return vec![(old, names::member(&old.name, name))];
            }
            // Only its own nest can use a private member. A user that doesn't change has been compiled for the new accessor.
            let may_use = |user: &Class| {
                (was & PRIVATE == 0 || names::outermost(&user.name) == names::outermost(&old.name))
                    && !self.originals.contains_key(&user.name)
                    && after.get(&user.name).is_some_and(|new| !is_kept || new.methods != user.methods)
            };
            let needs = |user: &Class| {
                names::uses_in(user).any(|(_, used)| {
                    (&used.name, &used.descriptor) == (name, descriptor)
                        && above(&used.owner, before).iter().any(|own| own.0 == old.name)
                })
            };
            let users = before.values().filter(|user| may_use(user) && needs(user));
            all.extend(users.map(|user| (&**user, names::member(&old.name, name))));
        }
        all
    }

    /// The classes whose static initialisers have not run.
    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.originals.keys().chain(&self.added)
    }

    /// Adds the classes that needed no rewriting, and the methods in which they differ from the old jar's.
    pub(crate) fn complete(&self, versions: &Versions<'_>, lowered: &mut Lowered) -> Result<(), Error> {
        lowered.changed.retain(|(class, ..)| self.names().all(|own| own != class));
        for name in self.names() {
            let class = &versions.old[name];
            let file = lowered.hosts.remove(name).map_or_else(|| class.file.clone().write(), Ok)?;
            let original = self.originals.get(name);
            if original.is_some() { &mut lowered.hosts } else { &mut lowered.added }
                .insert(name.clone(), file);
            for (index, method) in class.methods.iter().enumerate() {
                if original.is_none_or(|old| old.method(&method.name, &method.descriptor) != Some(method)) {
                    lowered.changed.push((name.clone(), index, "it comes with its class, when that loads"));
                }
            }
        }
        Ok(())
    }
}
