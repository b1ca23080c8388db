//! The methods of a jar and the calls between them, to compare a port with a release.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use suture_classfile::access::{PRIVATE, PUBLIC};
use suture_classfile::{Class, Field, Method};

use crate::jar::{Jar, is_class};
use crate::names;

/// The name, the descriptor and the class of a method.
pub type Id = [String; 3];
/// Some methods.
pub type Ids = BTreeSet<Id>;

/// The methods of one jar.
#[derive(Debug, Default)]
pub struct Methods {
    /// In the order of their ids.
    all: Vec<(Id, Method)>,
    /// The source file and the direct supertypes of each class.
    classes: BTreeMap<String, (String, Vec<String>)>,
    /// The constructors and the static initialiser of each class.
    initialisers: BTreeMap<String, Vec<Id>>,
    /// The fields of each class whose values the compiler copies into other classes.
    constants: BTreeMap<String, Vec<Field>>,
    /// By the positions of methods in `all`, those that each may call.
    calls: OnceCell<Vec<Vec<usize>>>,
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
            let constants =
                class.fields.into_iter().filter(|own| own.constant.is_some() && own.access & PRIVATE == 0);
            methods.constants.insert(class.name.clone(), constants.collect());
            for method in class.methods {
                if !is_list || !["<clinit>", "$values"].contains(&&*method.name) {
                    let id = [&method.name, &method.descriptor, &class.name].map(Clone::clone);
                    methods
                        .initialisers
                        .entry(class.name.clone())
                        .or_default()
                        .extend(id[0].starts_with('<').then(|| id.clone()));
                    methods.all.push((id, method));
                }
            }
        }
        methods.all.sort_by(|one, other| one.0.cmp(&other.0));
        Some(methods)
    }

    fn position(&self, id: &Id) -> Option<usize> {
        self.all.binary_search_by(|(own, _)| own.cmp(id)).ok()
    }

    fn get(&self, id: &Id) -> Option<&Method> {
        self.position(id).map(|at| &self.all[at].1)
    }

    /// The methods that only one of two jars has, or that they have with other code.
    pub fn changed(&self, other: &Self) -> Ids {
        let own = self.all.iter().filter(|(id, method)| other.get(id) != Some(method));
        own.chain(other.all.iter().filter(|(id, _)| self.get(id).is_none()))
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// The source file of a method, or nothing.
    pub fn file(&self, [.., class]: &Id) -> &str {
        self.classes.get(class).or(self.classes.get(names::outermost(class))).map_or("", |(file, _)| file)
    }

    /// The source files of its classes.
    pub fn files(&self) -> BTreeSet<&str> {
        self.classes.values().map(|(file, _)| &**file).collect()
    }

    /// The top-level classes of a source file.
    pub fn classes_of(&self, file: &str) -> BTreeSet<&str> {
        self.classes
            .iter()
            .filter(|(_, (own, _))| own == file)
            .map(|(class, _)| names::outermost(class))
            .collect()
    }

    /// The top-level classes whose names without the package are among these.
    pub fn classes_called(&self, is_wanted: &dyn Fn(&str) -> bool) -> BTreeSet<&str> {
        let all = self.classes.keys().map(|class| names::outermost(class));
        all.filter(|class| is_wanted(&class[names::package(class).len()..])).collect()
    }

    /// Whether a constant of a source file has another value in a later jar. Its users have the old one without loading it.
    pub fn has_other_constant(&self, file: &str, later: &Self) -> bool {
        self.constants.iter().filter(|(class, _)| self.classes[*class].0 == file).any(|(class, all)| {
            let mut new = later.constants.get(class).into_iter().flatten();
            new.any(|new| all.iter().any(|old| old.name == new.name && old.constant != new.constant))
        })
    }

    /// The names of methods for people.
    pub fn shown(&self, ids: &Ids) -> Vec<String> {
        let name = |id: &Id| {
            self.get(id).map_or_else(|| names::member(&id[2], &id[0]), |own| names::method(&id[2], own))
        };
        ids.iter().map(name).collect()
    }

    /// These methods, their callers up to the first public one, and all that those call.
    pub fn reached(&self, roots: &Ids) -> Ids {
        let mut found: BTreeSet<_> = roots.iter().filter_map(|id| self.position(id)).collect();
        let mut next = found.clone();
        while !next.is_empty() {
            let callers =
                (0..self.all.len()).filter(|at| self.calls()[*at].iter().any(|own| next.contains(own)));
            next = callers.filter(|at| found.insert(*at) && self.all[*at].1.access & PUBLIC == 0).collect();
        }
        self.callees(found.iter().map(|at| &self.all[*at].0).chain(roots).cloned().collect(), usize::MAX)
    }

    /// These methods, and those that they reach by at most this many calls.
    pub fn callees(&self, mut found: Ids, mut depth: usize) -> Ids {
        let mut next: Vec<_> = found.iter().filter_map(|id| self.position(id)).collect();
        let mut is_seen = vec![false; self.all.len()];
        while depth > 0 && !next.is_empty() {
            let called = next.iter().flat_map(|at| &self.calls()[*at]).copied();
            next = called.filter(|at| !std::mem::replace(&mut is_seen[*at], true)).collect();
            found.extend(next.iter().map(|at| self.all[*at].0.clone()));
            depth -= 1;
        }
        found
    }

    fn calls(&self) -> &[Vec<usize>] {
        self.calls.get_or_init(|| {
            let mut targets = HashMap::new();
            let called = |(_, method): &'_ (Id, Method)| {
                let mut all = Vec::new();
                for (_, member) in method.code.iter().flat_map(names::uses) {
                    let id = [&member.name, &member.descriptor, &member.owner].map(Clone::clone);
                    all.extend(&*targets.entry(id).or_insert_with_key(|id| self.targets(id)));
                }
                all
            };
            self.all.iter().map(called).collect()
        })
    }

    /// The methods that the use of a member may run. A field leads to the initialisers of its class.
    fn targets(&self, id @ [name, descriptor, owner]: &Id) -> Vec<usize> {
        if !descriptor.starts_with('(') {
            return self
                .initialisers
                .get(owner)
                .into_iter()
                .flatten()
                .filter_map(|id| self.position(id))
                .collect();
        }
        let first = self.all.partition_point(|(other, _)| other[..2] < id[..2]);
        let namesakes = (first..self.all.len()).take_while(|at| self.all[*at].0[..2] == id[..2]);
        let is_related = |class: &String| {
            class == owner || name != "<init>" && (self.extends(class, owner) || self.extends(owner, class))
        };
        namesakes.filter(|at| is_related(&self.all[*at].0[2])).collect()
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
