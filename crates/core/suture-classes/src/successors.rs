//! Renames the classes that a delta adds if an earlier patch has added other classes of those names. A JVM can't forget a class.

use std::collections::BTreeMap;

use suture_classfile::access::{INTERFACE, STATIC};
use suture_classfile::{Class, ClassFile, shown};
use suture_delta::Delta;
use suture_delta::jvm::{Condition, Fact};

use crate::names::{self, CONSTRUCTOR, SUFFIX_START, outermost};
use crate::{emit, state};

/// By their old names.
type Fresh = BTreeMap<String, String>;

/// The delta for a JVM. `is_taken` tells whether it has got another class of this name than this file.
///
/// `None` if nothing needs another name, or if code finds a class by its name.
pub fn with_fresh_names(delta: &Delta, is_taken: &dyn Fn(&str, &[u8]) -> bool) -> Option<Delta> {
    let mut classes = delta.meta.kind.classes()?.clone();
    let files = classes.added.iter().map(|class| delta.content(class.content));
    let added: Vec<_> = files.map(|file| Some((Class::read(file?).ok()?, file?))).collect::<Option<_>>()?;
    let suffix = format!("{SUFFIX_START}{:.8}", delta.meta.new.build_id);
    let mut fresh = Fresh::new();
    // A class that names a renamed one is renamed too, so each name keeps one content. A nested class follows its outer class.
    while let Some((class, _)) = added.iter().find(|(class, file)| {
        !fresh.contains_key(&class.name)
            && !class.name.contains(SUFFIX_START)
            && (is_taken(&shown(&class.name), file)
                || fresh.contains_key(outermost(&class.name))
                || !fresh.is_empty() && renamed(file, &fresh).as_deref() != Some(file))
    }) {
        let (outer, rest) = class.name.split_at(outermost(&class.name).len());
        fresh.insert(class.name.clone(), format!("{outer}{suffix}{rest}"));
    }
    // Without a package, the name of a class can't be told from other texts.
    if fresh.is_empty() || fresh.keys().any(|name| names::package(name).is_empty()) {
        return None;
    }
    let (mut result, mut all) = (delta.clone(), Vec::new());
    let hosts = classes.hosts.iter_mut().map(|host| (&mut host.name, &mut host.new));
    for (name, symbol) in hosts.chain(classes.added.iter_mut().map(|own| (&mut own.name, &mut own.content))) {
        let before = delta.content(*symbol)?;
        let file = renamed(before, &fresh)?;
        *name = shown(&ClassFile::read(&file).ok()?.name().ok()?);
        *symbol = emit::store(&mut result.sections, &mut result.symbols, format!("renamed/{name}"), file);
        all.push(Class::read(before).ok()?);
    }
    let mut texts = all.iter().flat_map(|class| &class.methods).flat_map(names::texts);
    if texts.any(|text| fresh.keys().any(|name| names::class(name) == text)) {
        return None;
    }
    for (class, _) in added.iter().filter(|(class, _)| fresh.contains_key(&class.name)) {
        classes.conditions.extend(conditions(class, &all));
    }
    result.meta.kind = suture_delta::Kind::Jar(Box::new(classes));
    Some(result)
}

fn renamed(bytes: &[u8], fresh: &Fresh) -> Option<Vec<u8>> {
    let mut file = ClassFile::read(bytes).ok()?;
    file.pool.change_texts(|text| names::renamed(text, &|name| fresh.get(name).cloned()));
    file.write().ok()
}

/// The renamed class has static fields of its own, and takes no object of its namesake.
fn conditions(class: &Class, all: &[Class]) -> Vec<Condition> {
    let refusal = |fact, why: &str| Condition {
        function: names::class(&class.name),
        why: why.to_owned(),
        facts: vec![fact],
        refuses: true,
    };
    let has_objects = class.file.access & INTERFACE != 0
        || class.parent.as_deref() != Some(names::OBJECT)
        || class.fields.iter().any(|field| field.access & STATIC == 0)
        || class.methods.iter().any(|method| method.access & STATIC == 0 && method.name != CONSTRUCTOR);
    let objects = has_objects.then(|| {
        refusal(
            Fact::Objects(shown(&class.name)),
            "has objects from an earlier patch, which this patch can't use",
        )
    });
    let values = class.fields.iter().any(|field| state::is_variable(class, field, all)).then(|| {
        let why = "has static values under an earlier patch, which this patch would lose";
        refusal(Fact::Initialised(shown(&class.name)), why)
    });
    objects.into_iter().chain(values).collect()
}
