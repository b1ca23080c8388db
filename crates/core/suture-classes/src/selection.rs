//! Takes only some classes from a release, with all that they need.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use suture_classfile::access::{PRIVATE, STATIC};
use suture_classfile::{Class, Member, Method};

use crate::names::{self, CONSTRUCTOR, outermost};
use crate::versions::{Classes, lineage};

/// Whether a class is one that the author names, or is in a package that the author names.
pub(crate) fn is_named(class: &str, name: &str) -> bool {
    let (own, name) = (
        names::class(outermost(class)),
        name.trim_end_matches(".class").trim_end_matches(".java").replace('/', "."),
    );
    own.ends_with(&format!(".{name}"))
        || own == name
        || own.starts_with(&format!("{}.", name.trim_end_matches(['.', '*'])))
}

/// The old classes, with the new versions of those that are named and of those that they need. Nested classes go with
/// their outermost one. Also returns the needed ones.
pub(crate) fn select(old: &Classes, new: &Classes, only: &[String]) -> (Classes, Vec<String>) {
    let named = new.keys().filter(|class| only.iter().any(|name| is_named(class, name)));
    let named: BTreeSet<&str> = named.map(|class| outermost(class)).collect();
    let mut taken = named.clone();
    loop {
        let is_taken = |(name, _): &(&String, _)| taken.contains(outermost(name));
        let mixed = old.iter().filter(|own| !is_taken(own)).chain(new.iter().filter(is_taken));
        let mixed: Classes = mixed.map(|(name, class)| (name.clone(), class.clone())).collect();
        let needed = new.iter().filter(is_taken).flat_map(|(_, class)| needs(class, old, new));
        let lacking = mixed
            .values()
            .filter(|class| !taken.contains(outermost(&class.name)) && is_broken(class, old, &mixed));
        let needed: Vec<String> = needed.chain(lacking.map(|class| class.name.clone())).collect();
        let before = taken.len();
        taken.extend(
            needed.iter().filter_map(|name| new.get_key_value(name)).map(|(name, _)| outermost(name)),
        );
        if taken.len() == before {
            return (mixed, taken.difference(&named).map(|name| names::class(name)).collect());
        }
    }
}

/// The methods of a class that the old jar has with other code.
fn changed<'c>(class: &'c Class, old: &'c Classes) -> impl Iterator<Item = &'c Method> {
    let before = old.get(&class.name);
    class.methods.iter().filter(move |own| {
        before
            .and_then(|class| class.method(&own.name, &own.descriptor))
            .is_some_and(|before| before.code != own.code)
    })
}

/// The classes that are left out, although a changed method of theirs calls one that is taken, or is called by one.
pub(crate) fn neighbours(old: &Classes, new: &Classes, mixed: &Classes) -> Vec<String> {
    let all = new.values().flat_map(|class| changed(class, old).map(move |own| (class, own)));
    let is_taken = |class: &Rc<Class>| mixed.get(&class.name).is_some_and(|own| Rc::ptr_eq(own, class));
    let all: BTreeMap<_, _> = all
        .map(|(class, own)| ((class.name.clone(), &own.name, &own.descriptor), (is_taken(class), own)))
        .collect();
    let mut found = BTreeSet::new();
    for ((caller, ..), (is_taken, method)) in &all {
        for (_, used) in method.code.iter().flat_map(names::uses) {
            let Some((callee, _)) = declarer(new, &used.owner, &used.name, &used.descriptor) else {
                continue;
            };
            if all
                .get(&(callee.clone(), &used.name, &used.descriptor))
                .is_some_and(|(other, _)| other != is_taken)
            {
                found.insert(names::class(outermost(if *is_taken { &callee } else { caller })));
            }
        }
    }
    found.into_iter().collect()
}

/// The class of `side` that declares a member, and the member's flags.
fn declarer(side: &Classes, owner: &str, name: &str, descriptor: &str) -> Option<(String, u16)> {
    let mut lineage = lineage(owner, &|name| side.get(name).cloned())
        .into_iter()
        .take(if name == CONSTRUCTOR { 1 } else { usize::MAX });
    lineage.find_map(|(own, class)| Some((own, class?.access_of(name, descriptor)?)))
}

/// Whether an old class uses a member that the taken classes have lost.
fn is_broken(class: &Class, old: &Classes, mixed: &Classes) -> bool {
    names::uses_in(class).any(|(_, used)| {
        let is_in = |side| declarer(side, &used.owner, &used.name, &used.descriptor).is_some();
        is_in(old) && !is_in(mixed)
    })
}

fn needs(class: &Class, old: &Classes, new: &Classes) -> Vec<String> {
    let mut needed = Vec::new();
    for (_, used) in names::uses_in(class) {
        let [before, after] =
            [old, new].map(|side| declarer(side, &used.owner, &used.name, &used.descriptor));
        needed.extend(
            after
                .clone()
                .filter(|_| before != after)
                .into_iter()
                .flat_map(|(own, _)| [own, used.owner.clone()]),
        );
    }
    // A superclass may have moved a step between its own code and the method that it calls here.
    for (name, above) in lineage(&class.name, &|name| new.get(name).cloned()).into_iter().skip(1) {
        let is_changed_here = |used: &Member| {
            changed(class, old).any(|own| own.name == used.name && own.descriptor == used.descriptor)
        };
        let calls = |own: &Method| {
            own.code
                .iter()
                .flat_map(names::uses)
                .any(|(_, used)| used.owner == name && used.name != CONSTRUCTOR && is_changed_here(used))
        };
        if above.is_some_and(|above| changed(&above, old).any(calls)) {
            needed.push(name);
        }
    }
    // The pool names each class that its code or its members do.
    let mentioned = std::cell::RefCell::new(Vec::new());
    class.file.pool.clone().change_texts(|text| {
        names::renamed(text, &|name| {
            mentioned
                .borrow_mut()
                .extend((new.contains_key(name) && !old.contains_key(name)).then(|| name.to_owned()));
            None
        })
    });
    needed.extend(mentioned.into_inner());
    // A new virtual method or interface means little without the classes that implement it.
    let is_new = |name: &str, descriptor: &str| {
        old.get(&class.name).is_none_or(|own| own.method(name, descriptor).is_none())
    };
    let added: Vec<_> = class
        .methods
        .iter()
        .filter(|own| {
            own.access & (PRIVATE | STATIC) == 0
                && own.name != CONSTRUCTOR
                && is_new(&own.name, &own.descriptor)
        })
        .collect();
    let is_new_interface = class.is_interface() && !old.contains_key(&class.name);
    for other in
        new.values().filter(|other| old.contains_key(&other.name) && (is_new_interface || !added.is_empty()))
    {
        let implements =
            is_new_interface || added.iter().any(|own| other.method(&own.name, &own.descriptor).is_some());
        if implements
            && lineage(&other.name, &|name| new.get(name).cloned())
                .iter()
                .any(|(name, _)| *name == class.name)
        {
            needed.push(other.name.clone());
        }
    }
    needed
}
