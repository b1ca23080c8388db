//! The methods of a jar and the calls between them, to compare a port with a release.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::PUBLIC;
use suture_classfile::{Class, Method};

use crate::jar::{Jar, is_class};
use crate::names;

/// The name, the descriptor and the class of a method.
pub type Id = [String; 3];
/// Some methods.
pub type Ids = BTreeSet<Id>;

/// The methods of one jar.
#[derive(Debug, Default)]
pub struct Methods {
    all: BTreeMap<Id, Method>,
    /// The source file and the direct supertypes of each class.
    classes: BTreeMap<String, (String, Vec<String>)>,
    /// The constructors and the static initialiser of each class.
    initialisers: BTreeMap<String, Vec<Id>>,
}

impl Methods {
    /// Reads a jar. The list of an enum's constants is left out, because a new one matters only where code uses it.
    pub fn of(content: &[u8]) -> Option<Self> {
        let (jar, mut methods) = (Jar::open(content, content.len() as u64).ok()?, Self::default());
        for path in jar.names().filter(|path| is_class(path) && !path.starts_with("META-INF/")) {
            let class = Class::read(&jar.read(path).ok()?).ok()?;
            let is_list = class.parent.as_deref() == Some("java/lang/Enum")
                && class.fields.iter().all(|field| field.descriptor.contains(&class.name));
            let supertypes = class.parent.iter().chain(&class.interfaces).cloned().collect();
            methods.classes.insert(class.name.clone(), (names::file(&class), supertypes));
            for method in class.methods {
                if !is_list || !["<clinit>", "$values"].contains(&&*method.name) {
                    let id = [&method.name, &method.descriptor, &class.name].map(Clone::clone);
                    methods
                        .initialisers
                        .entry(class.name.clone())
                        .or_default()
                        .extend(id[0].starts_with('<').then(|| id.clone()));
                    methods.all.insert(id, method);
                }
            }
        }
        Some(methods)
    }

    /// The methods that only one of two jars has, or that they have with other code.
    pub fn changed(&self, other: &Self) -> Ids {
        let ids = self.all.keys().chain(other.all.keys());
        ids.filter(|id| self.all.get(*id) != other.all.get(*id)).cloned().collect()
    }

    /// The source file of a method, or nothing.
    pub fn file(&self, [.., class]: &Id) -> &str {
        self.classes.get(class).or(self.classes.get(names::outermost(class))).map_or("", |(file, _)| file)
    }

    /// The names of methods for people.
    pub fn shown(&self, ids: &Ids) -> Vec<String> {
        let name = |id: &Id| {
            self.all.get(id).map_or_else(|| names::member(&id[2], &id[0]), |own| names::method(&id[2], own))
        };
        ids.iter().map(name).collect()
    }

    /// These methods, their callers up to the first public one, and all that those call.
    pub fn reached(&self, roots: &Ids) -> Ids {
        let (mut found, mut next) = (roots.clone(), roots.clone());
        let calls: Vec<_> = self.all.keys().map(|id| (id, self.called(id))).collect();
        while !next.is_empty() {
            let callers = calls.iter().filter(|(_, called)| called.iter().any(|id| next.contains(*id)));
            let new = callers.map(|(id, _)| (*id).clone()).filter(|id| found.insert(id.clone()));
            next = new.filter(|id| self.all[id].access & PUBLIC == 0).collect();
        }
        self.callees(found, usize::MAX)
    }

    /// These methods, and those that they reach by at most this many calls.
    pub fn callees(&self, mut found: Ids, mut depth: usize) -> Ids {
        let mut next = found.clone();
        while depth > 0 && !next.is_empty() {
            next = next
                .iter()
                .flat_map(|id| self.called(id))
                .filter(|id| found.insert((*id).clone()))
                .cloned()
                .collect();
            depth -= 1;
        }
        found
    }

    /// The methods that one may call directly. A field leads to the initialisers of its class.
    fn called(&self, id: &Id) -> Vec<&Id> {
        let mut all = Vec::new();
        for (_, member) in self.all.get(id).iter().flat_map(|method| &method.code).flat_map(names::uses) {
            if !member.descriptor.starts_with('(') {
                all.extend(self.initialisers.get(&member.owner).into_iter().flatten());
                continue;
            }
            let id = [&member.name, &member.descriptor, &member.owner].map(Clone::clone);
            all.extend(self.all.get_key_value(&id).map(|(id, _)| id));
            let namesakes = self.all.range([&*id[0], &id[1], ""].map(str::to_owned)..).map(|(id, _)| id);
            let overrides = namesakes.take_while(|other| other[..2] == id[..2] && id[0] != "<init>");
            all.extend(
                overrides.filter(|[.., class]| self.extends(class, &id[2]) || self.extends(&id[2], class)),
            );
        }
        all
    }

    fn extends(&self, class: &String, ancestor: &String) -> bool {
        let (mut pending, mut seen) = (vec![class], BTreeSet::new());
        while let Some(next) = pending.pop() {
            pending.extend(
                self.classes.get(next).into_iter().flat_map(|(_, all)| all).filter(|one| seen.insert(*one)),
            );
        }
        seen.contains(ancestor)
    }
}
