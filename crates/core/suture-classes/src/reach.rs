//! The methods of a jar and the calls between them, to compare a port with a release.

use std::cell::OnceCell;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use suture_classfile::access::{PRIVATE, PUBLIC};
use suture_classfile::{Class, Field, Method};

use crate::jar::{Jar, is_class};
use crate::names;

/// The name, the descriptor and the class of a method.
pub type Id = [String; 3];
/// Some methods.
pub type Ids = BTreeSet<Id>;

/// What a comparison needs of a class.
#[derive(Debug)]
struct Outline {
    name: String,
    /// Its source file.
    file: String,
    supertypes: Vec<String>,
    /// The fields whose values the compiler copies into other classes.
    constants: Vec<Field>,
    methods: Vec<Rc<(Id, Method)>>,
}

/// The classes of several versions of a jar by their content, since those share most of them.
#[derive(Default)]
pub struct Outlines(HashMap<Vec<u8>, Rc<Outline>>);

/// The methods of one jar.
#[derive(Debug, Default)]
pub struct Methods {
    /// In the order of their ids.
    all: Vec<Rc<(Id, Method)>>,
    classes: BTreeMap<String, Rc<Outline>>,
    /// By the positions of methods in `all`, those that each may call.
    calls: OnceCell<Vec<Vec<usize>>>,
}

impl Outline {
    /// The list of an enum's constants is left out, because a new one matters only where code uses it.
    fn of(mut class: Class) -> Self {
        let is_list = class.parent.as_deref() == Some("java/lang/Enum")
            && class.fields.iter().all(|field| field.descriptor.contains(&class.name));
        class.methods.retain(|method| !is_list || !["<clinit>", "$values"].contains(&&*method.name));
        class.fields.retain(|field| field.constant.is_some() && field.access & PRIVATE == 0);
        let with_id =
            |own: Method| Rc::new(([&own.name, &own.descriptor, &class.name].map(Clone::clone), own));
        Self {
            file: names::file(&class),
            supertypes: class.supertypes().cloned().collect(),
            methods: class.methods.into_iter().map(with_id).collect(),
            constants: class.fields,
            name: class.name,
        }
    }
}

impl Methods {
    /// Reads a jar.
    pub fn of(content: &[u8], known: &mut Outlines) -> Option<Self> {
        let (jar, mut methods) = (Jar::open(content, content.len() as u64).ok()?, Self::default());
        for path in jar.names().filter(|path| is_class(path) && !path.starts_with("META-INF/")) {
            let class = match known.0.entry(jar.read(path).ok()?) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    let class = Class::read(entry.key()).ok()?;
                    entry.insert(Rc::new(Outline::of(class)))
                }
            };
            methods.all.extend(class.methods.iter().cloned());
            methods.classes.insert(class.name.clone(), Rc::clone(class));
        }
        methods.all.sort_by(|one, other| one.0.cmp(&other.0));
        Some(methods)
    }

    fn position(&self, id: &Id) -> Option<usize> {
        self.all.binary_search_by(|own| own.0.cmp(id)).ok()
    }

    fn get(&self, id: &Id) -> Option<&Method> {
        self.position(id).map(|at| &self.all[at].1)
    }

    /// The methods that only one of two jars has, or that they have with other code.
    pub fn changed(&self, other: &Self) -> Ids {
        let mut all = Ids::new();
        for (one, other) in [(self, other), (other, self)] {
            let is_shared = |class: &&Rc<Outline>| {
                other.classes.get(&class.name).is_some_and(|own| Rc::ptr_eq(own, class))
            };
            let methods =
                one.classes.values().filter(|class| !is_shared(class)).flat_map(|class| &class.methods);
            all.extend(methods.filter(|own| other.get(&own.0) != Some(&own.1)).map(|own| own.0.clone()));
        }
        all
    }

    /// The source file of a method, or nothing.
    pub fn file(&self, [.., class]: &Id) -> &str {
        self.classes.get(class).or(self.classes.get(names::outermost(class))).map_or("", |own| &own.file)
    }

    /// The source files of its classes.
    pub fn files(&self) -> BTreeSet<&str> {
        self.classes.values().map(|own| &*own.file).collect()
    }

    /// The top-level classes of a source file.
    pub fn classes_of(&self, file: &str) -> BTreeSet<&str> {
        self.classes.values().filter(|own| own.file == file).map(|own| names::outermost(&own.name)).collect()
    }

    /// The top-level classes whose names without the package are among these.
    pub fn classes_called(&self, is_wanted: &dyn Fn(&str) -> bool) -> BTreeSet<&str> {
        let all = self.classes.keys().map(|class| names::outermost(class));
        all.filter(|class| is_wanted(&class[names::package(class).len()..])).collect()
    }

    /// The methods of these top-level classes, and of those within them.
    pub fn in_classes(&self, classes: &BTreeSet<&str>) -> Ids {
        let ids = self.all.iter().map(|own| &own.0);
        ids.filter(|[.., class]| classes.contains(names::outermost(class))).cloned().collect()
    }

    /// Whether a constant of a source file has another value in a later jar. Its users have the old one without loading it.
    pub fn has_other_constant(&self, file: &str, later: &Self) -> bool {
        self.classes.values().filter(|class| class.file == file).any(|class| {
            let (all, mut new) =
                (&class.constants, later.classes.get(&class.name).into_iter().flat_map(|own| &own.constants));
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
        self.callees(self.callers(roots), &|_| true)
    }

    /// These methods, their callers up to the first public one, all that they reach in their own packages, and the first calls out of those.
    pub fn around(&self, roots: &Ids) -> Ids {
        let packages: BTreeSet<_> = roots.iter().map(|[.., class]| names::package(class)).collect();
        &self.callers(roots)
            | &self.callees(roots.clone(), &|[.., class]| packages.contains(names::package(class)))
    }

    fn callers(&self, roots: &Ids) -> Ids {
        let mut found: BTreeSet<_> = roots.iter().filter_map(|id| self.position(id)).collect();
        let mut next = found.clone();
        while !next.is_empty() {
            let callers =
                (0..self.all.len()).filter(|at| self.calls()[*at].iter().any(|own| next.contains(own)));
            next = callers.filter(|at| found.insert(*at) && self.all[*at].1.access & PUBLIC == 0).collect();
        }
        found.iter().map(|at| &self.all[*at].0).chain(roots).cloned().collect()
    }

    /// These methods and their callees. The calls of a callee count too if it `is_followed`.
    pub fn callees(&self, mut found: Ids, is_followed: &dyn Fn(&Id) -> bool) -> Ids {
        let mut pending: Vec<_> = found.iter().filter_map(|id| self.position(id)).collect();
        let mut is_seen = vec![false; self.all.len()];
        while let Some(next) = pending.pop() {
            for at in self.calls()[next].iter().filter(|at| !std::mem::replace(&mut is_seen[**at], true)) {
                found.insert(self.all[*at].0.clone());
                pending.extend(is_followed(&self.all[*at].0).then_some(at));
            }
        }
        found
    }

    fn calls(&self) -> &[Vec<usize>] {
        self.calls.get_or_init(|| {
            let mut targets = HashMap::new();
            let called = |own: &Rc<(Id, Method)>| {
                let mut all = Vec::new();
                for (_, member) in own.1.code.iter().flat_map(names::uses) {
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
            let methods = self.classes.get(owner).into_iter().flat_map(|class| &class.methods);
            return methods
                .filter(|own| own.1.name.starts_with('<'))
                .filter_map(|own| self.position(&own.0))
                .collect();
        }
        let first = self.all.partition_point(|other| other.0[..2] < id[..2]);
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
                self.classes
                    .get(next)
                    .into_iter()
                    .flat_map(|own| &own.supertypes)
                    .filter(|one| seen.insert(*one)),
            );
        }
        seen.contains(ancestor)
    }
}
