//! Matches lambdas, accessors and anonymous classes by their content, because compilers number them.
//!
//! Live objects hold the old numbers. So each new one gets the name of its old partner, or a name of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};
use suture_classfile::access::{PRIVATE, SYNTHETIC};
use suture_classfile::{Class, Member, Method};

use crate::names::{self, outermost};
use crate::renaming::Renaming;
use crate::versions::Classes;

/// How far the content of one thing includes that of the things that it uses.
const DEPTH: u8 = 3;

/// A class, or with name and descriptor one of its methods.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Thing(String, Option<(String, String)>);

pub(crate) fn is_numbered_class(name: &str) -> bool {
    name[outermost(name).len()..]
        .split('$')
        .any(|part| part.starts_with(|first: char| first.is_ascii_digit()))
}

pub(crate) fn is_numbered(method: &Method) -> bool {
    let ends_in_number =
        method.name.trim_end_matches("$adapted").ends_with(|last: char| last.is_ascii_digit());
    // Kotlin doesn't mark the bodies of its lambdas as synthetic.
    let is_generated =
        method.access & SYNTHETIC != 0 || method.access & PRIVATE != 0 && method.name.contains("lambda");
    is_generated && ends_in_number && method.name.contains('$')
}

/// Gives the new things the old numbers, and the others a name with the suffix.
pub(crate) fn renumber(old: &Classes, new: &Classes, renaming: &mut Renaming<'_>) {
    let pairs = pairs(old, new);
    for thing in things(new) {
        let partner = pairs.get(&thing);
        match thing {
            _ if partner.is_none() && !old.contains_key(outermost(&thing.0)) => {}
            Thing(class, None) => renaming.class(&class, partner.map(|own| own.0.as_str())),
            Thing(class, Some((name, descriptor))) => {
                let to = partner.and_then(|own| own.1.as_ref()).map(|(name, _)| name.as_str());
                renaming.member([&class, &name, &descriptor], to);
            }
        }
    }
}

fn things(side: &Classes) -> Vec<Thing> {
    let mut all = Vec::new();
    for class in side.values() {
        all.extend(is_numbered_class(&class.name).then(|| Thing(class.name.clone(), None)));
        all.extend(class.methods.iter().filter(|own| is_numbered(own)).map(|own| of_method(class, own)));
    }
    all
}

fn of_method(class: &Class, method: &Method) -> Thing {
    Thing(class.name.clone(), Some((method.name.clone(), method.descriptor.clone())))
}

/// Each new thing that has a partner, with that.
fn pairs(old: &Classes, new: &Classes) -> BTreeMap<Thing, Thing> {
    let mut pairs = BTreeMap::<Thing, Thing>::new();
    let mut taken = BTreeSet::new();
    let (old_things, new_things) = (things(old), things(new));
    let mut by_content = BTreeMap::<_, Vec<&Thing>>::new();
    for thing in &old_things {
        by_content.entry(content(old, thing, DEPTH)).or_default().push(thing);
    }
    let contents: Vec<_> = new_things.iter().map(|thing| content(new, thing, DEPTH)).collect();
    let mut pair = |pairs: &mut BTreeMap<Thing, Thing>, thing: &Thing, partner: &Thing| {
        let owner = pairs
            .get(&Thing(thing.0.clone(), None))
            .map(|own| &own.0)
            .or((!is_numbered_class(&thing.0)).then_some(&thing.0));
        let is_free = (thing.1.is_none() || owner == Some(&partner.0))
            && !pairs.contains_key(thing)
            && taken.insert(partner.clone());
        is_free && pairs.insert(thing.clone(), partner.clone()).is_none()
    };
    loop {
        let before = pairs.len();
        for keeps_number in [true, false] {
            for (thing, content) in new_things.iter().zip(&contents) {
                let partners = by_content.get(content).into_iter().flatten();
                partners
                    .filter(|partner| !keeps_number || **partner == thing)
                    .any(|partner| pair(&mut pairs, thing, partner));
            }
        }
        if pairs.len() > before {
            continue;
        }
        // If the method that makes it is the same, it is the same thing with a new body.
        for (class, method) in
            new.values().flat_map(|class| class.methods.iter().map(move |method| (class, method)))
        {
            let made = used(new, class, method);
            let Some(partner) = made
                .iter()
                .any(|own| !pairs.contains_key(own))
                .then(|| partner(old, &pairs, class, method))
                .flatten()
            else {
                continue;
            };
            if erased(&spelled(method)) == erased(&spelled(partner.1)) {
                for (thing, partner) in made.iter().zip(used(old, partner.0, partner.1)) {
                    if shape(new, thing) == shape(old, &partner) {
                        pair(&mut pairs, thing, &partner);
                    }
                }
            }
        }
        if pairs.len() == before {
            return pairs;
        }
    }
}

/// The old version of a new method.
fn partner<'c>(
    old: &'c Classes,
    pairs: &BTreeMap<Thing, Thing>,
    class: &Class,
    method: &Method,
) -> Option<(&'c Class, &'c Method)> {
    let owner = if is_numbered_class(&class.name) {
        &pairs.get(&Thing(class.name.clone(), None))?.0
    } else {
        &class.name
    };
    let own = of_method(class, method);
    let (name, descriptor) =
        if is_numbered(method) { pairs.get(&own)?.1.as_ref()? } else { own.1.as_ref()? };
    old.get(owner).and_then(|owner| Some((&**owner, owner.method(name, descriptor)?)))
}

/// The numbered things that a method uses, in order.
fn used(side: &Classes, class: &Class, method: &Method) -> Vec<Thing> {
    let thing = |member: &Member| {
        let owner = side.get(&member.owner)?;
        match owner.method(&member.name, &member.descriptor) {
            Some(own) if is_numbered(own) => Some(of_method(owner, own)),
            _ => (is_numbered_class(&owner.name) && owner.name != class.name)
                .then(|| Thing(owner.name.clone(), None)),
        }
    };
    method.code.iter().flat_map(names::uses).filter_map(|(_, member)| thing(member)).collect()
}

/// What a live object of a thing depends on. An accessor or a table of a switch has no live objects, and no partner with other content.
fn shape(side: &Classes, thing: &Thing) -> String {
    let Some(class) = side.get(&thing.0) else { return String::new() };
    erased(&match &thing.1 {
        Some((name, _)) if name.starts_with("access$") => content(side, thing, 0),
        Some((name, descriptor)) => format!("{name}{descriptor}{:?}", class.access_of(name, descriptor)),
        None => {
            let fields: Vec<_> =
                class.fields.iter().map(|own| (&own.name, &own.descriptor, own.access)).collect();
            let methods = class.methods.iter().filter(|own| !is_numbered(own));
            let methods: BTreeSet<_> = methods
                .map(|own| {
                    if own.name == names::INITIALISER {
                        spelled(own)
                    } else {
                        format!("{}{}", own.name, own.descriptor)
                    }
                })
                .collect();
            format!("{} {:?} {fields:?} {methods:?}", class.name, class.supertypes().collect::<Vec<_>>())
        }
    })
}

fn content(side: &Classes, thing: &Thing, depth: u8) -> String {
    let Some(class) = side.get(&thing.0) else { return String::new() };
    let is_own = |own: &&Method| {
        thing.1.as_ref().map_or(!is_numbered(own), |(name, descriptor)| {
            own.name == *name && own.descriptor == *descriptor
        })
    };
    let mut text = if thing.1.is_none() { shape(side, thing) } else { erased(&class.name) };
    for method in class.methods.iter().filter(is_own) {
        text += &erased(&spelled(method));
        let inner = used(side, class, method).into_iter().filter(|_| depth > 0);
        let mut seen = BTreeSet::new();
        for inner in inner.filter(|own| seen.insert(own.clone())) {
            let _ = write!(text, " {}", content(side, &inner, depth - 1));
        }
    }
    // The letters keep `erased` from reading a number here.
    format!("x{}", hex::encode(Sha256::digest(text)))
}

fn spelled(method: &Method) -> String {
    let code = method.code.as_ref().map(|code| (&code.instructions, &code.handlers));
    format!("{} {} {} {code:?}", method.access, method.name, method.descriptor)
}

/// A text without the digits after each `$`, and after the `lambda-` of Kotlin before 1.8.
pub(crate) fn erased(text: &str) -> String {
    let text = text.replace("lambda-", "lambda$");
    let mut parts = text.split_inclusive('$');
    parts
        .next()
        .into_iter()
        .chain(parts.map(|part| part.trim_start_matches(|own: char| own.is_ascii_digit())))
        .collect()
}
