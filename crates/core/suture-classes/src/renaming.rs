//! Renames classes and members of the new jar. What has a fresh name counts as added, and its old namesake as removed.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use suture_classfile::access::{PRIVATE, STATIC, SYNTHETIC};
use suture_classfile::{Class, Error, Instruction, Member};

use crate::names;
use crate::versions::{Classes, lineage};

pub(crate) struct Renaming<'s> {
    /// It makes a name fresh.
    suffix: &'s str,
    classes: BTreeMap<String, String>,
    /// By class, name and descriptor.
    members: BTreeMap<[String; 3], String>,
    /// The packages whose code may use one of them.
    packages: BTreeSet<String>,
}

impl<'s> Renaming<'s> {
    pub(crate) fn new(suffix: &'s str) -> Self {
        Self { suffix, classes: BTreeMap::new(), members: BTreeMap::new(), packages: BTreeSet::new() }
    }

    /// Without `to`, the name is a fresh one.
    pub(crate) fn class(&mut self, name: &str, to: Option<&str>) {
        if to != Some(name) {
            self.classes.insert(name.to_owned(), self.name(name, to));
            self.packages.insert(names::package(name).to_owned());
        }
    }

    pub(crate) fn member(&mut self, key @ [class, name, _]: [&str; 3], to: Option<&str>) {
        if to != Some(name) {
            self.members.insert(key.map(str::to_owned), self.name(name, to));
            self.packages.insert(names::package(class).to_owned());
        }
    }

    fn name(&self, name: &str, to: Option<&str>) -> String {
        to.map_or_else(|| format!("{name}{}", self.suffix), str::to_owned)
    }

    /// A loaded method can't become static, or cease to be. A private one has no callers that would miss a rename.
    pub(crate) fn restyled_methods(&mut self, old: &Classes, new: &Classes) {
        for (old, new) in old.values().filter_map(|old| Some((old, new.get(&old.name)?))) {
            for own in new.methods.iter().filter(|own| own.access & SYNTHETIC == 0) {
                let before = old.access_of(&own.name, &own.descriptor);
                if before.is_some_and(|before| {
                    before & own.access & PRIVATE != 0 && (before ^ own.access) & STATIC != 0
                }) {
                    self.member([&new.name, &own.name, &own.descriptor], None);
                }
            }
        }
    }

    /// Has a static field begin anew. Code may name it by a subclass, and in any package.
    pub(crate) fn static_field(&mut self, new: &Classes, [class, name, descriptor]: [&str; 3]) {
        for other in new.keys() {
            let mut above =
                lineage(other, &|name| new.get(name).cloned()).into_iter().filter_map(|(_, own)| own);
            if above.find(|own| own.field(name, descriptor).is_some()).is_some_and(|own| own.name == class) {
                self.member([other, name, descriptor], None);
            }
            self.packages.insert(names::package(other).to_owned());
        }
    }

    pub(crate) fn apply(&self, new: &Classes) -> Result<Classes, Error> {
        let rename = |class: &Rc<Class>| {
            let is_concerned = self.packages.contains(names::package(&class.name));
            let class = if is_concerned { Rc::new(self.renamed(class)?) } else { class.clone() };
            Ok((class.name.clone(), class))
        };
        new.values().map(rename).collect()
    }

    fn renamed(&self, class: &Class) -> Result<Class, Error> {
        let mut file = class.file.clone();
        let to = |key: [&String; 3]| self.members.get(&key.map(String::clone));
        for (entry, field) in file.fields.iter_mut().zip(&class.fields) {
            if let Some(name) = to([&class.name, &field.name, &field.descriptor]) {
                entry.name = file.pool.add_text(name);
            }
        }
        for (entry, method) in file.methods.iter_mut().zip(&class.methods) {
            if let Some(name) = to([&class.name, &method.name, &method.descriptor]) {
                entry.name = file.pool.add_text(name);
            }
            let Some(mut code) = method.code.clone() else { continue };
            for instruction in &mut code.instructions {
                let used: Vec<&mut Member> = match instruction {
                    Instruction::Member(_, member) => vec![member],
                    other => names::handles(other).into_iter().map(|(_, member)| member).collect(),
                };
                for member in used {
                    if let Some(name) = to([&member.owner, &member.name, &member.descriptor]) {
                        member.name.clone_from(name);
                    }
                }
            }
            if method.code.as_ref() != Some(&code) {
                entry.set_code(&mut file.pool, &code)?;
            }
        }
        file.pool.change_texts(|text| {
            text.contains('$').then(|| names::renamed(text, &|name| self.classes.get(name).cloned()))?
        });
        Class::read(&file.write()?)
    }
}
