//! The classes of both jars, and those of the libraries that they use.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use suture_classfile::access::{PROTECTED, PUBLIC};
use suture_classfile::{Class, ClassFile, Entry, Member, shown};

use crate::names::{CONSTRUCTOR, OBJECT};

pub(crate) type Classes = BTreeMap<String, Rc<Class>>;

/// Gives the file of a class outside the jar, by a name such as `java/util/List`.
pub(crate) type Library<'l> = &'l dyn Fn(&str) -> Option<Vec<u8>>;

pub(crate) struct Versions<'l> {
    pub(crate) old: Classes,
    pub(crate) new: Classes,
    /// The names of the classes that differ between the jars.
    changed: BTreeSet<String>,
    library: Library<'l>,
    outside: RefCell<HashMap<String, Option<Rc<Class>>>>,
}

/// Where a member is.
pub(crate) enum Found {
    /// In this class, with these flags.
    In(Rc<Class>, u16),
    Nowhere,
    /// It may be in this class, which no library has.
    Unknown(String),
}

impl<'l> Versions<'l> {
    pub(crate) fn new(old: Classes, new: Classes, library: Library<'l>) -> Self {
        let changed = changed_pairs(&old, &new).map(|(class, _)| class.name.clone()).collect();
        Self {
            old,
            new,
            changed,
            library,
            outside: RefCell::new(HashMap::from([(OBJECT.to_owned(), object())])),
        }
    }

    fn class(&self, side: &Classes, name: &str) -> Option<Rc<Class>> {
        side.get(name).cloned().or_else(|| {
            let read = || Class::read(&(self.library)(&shown(name))?).ok().map(Rc::new);
            self.outside.borrow_mut().entry(name.to_owned()).or_insert_with(read).clone()
        })
    }

    /// A class, its superclasses and then all its interfaces.
    pub(crate) fn lineage(&self, side: &Classes, name: &str) -> Vec<(String, Option<Rc<Class>>)> {
        lineage(name, &|name| self.class(side, name))
    }

    /// Finds a member as the JVM would with the new jar.
    pub(crate) fn resolve(&self, member: &Member) -> Found {
        if let Some(class) =
            (!member.owner.starts_with('[')).then(|| self.class(&self.new, &member.owner)).flatten()
            && let Some(access) = class.access_of(&member.name, &member.descriptor)
        {
            return Found::In(class, access);
        }
        let lineage =
            self.lineage(&self.new, if member.owner.starts_with('[') { OBJECT } else { &member.owner });
        let len = if member.name == CONSTRUCTOR { 1 } else { usize::MAX };
        let mut found = Found::Nowhere;
        for (name, class) in lineage.into_iter().take(len) {
            match class.map(|class| (class.access_of(&member.name, &member.descriptor), class)) {
                Some((Some(access), class)) => return Found::In(class, access),
                None if matches!(found, Found::Nowhere) => found = Found::Unknown(name),
                _ => {}
            }
        }
        found
    }

    /// Whether the fix adds a member to a class that the old jar has.
    pub(crate) fn is_added(&self, class: &str, name: &str, descriptor: &str) -> bool {
        self.old.get(class).is_some_and(|old| old.access_of(name, descriptor).is_none())
    }

    /// Both versions of each class that both jars have.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&Class, &Class)> {
        self.old.values().filter_map(|old| Some((&**old, &**self.new.get(&old.name)?)))
    }

    /// The pairs whose modifiers or members differ.
    pub(crate) fn changed_pairs(&self) -> impl Iterator<Item = (&Class, &Class)> {
        self.changed.iter().map(|name| (&*self.old[name], &*self.new[name]))
    }

    /// The classes of the new jar that are changed or added.
    pub(crate) fn changed_classes(&self) -> impl Iterator<Item = &Class> {
        let all = self.new.values().map(|class| &**class);
        all.filter(|class| self.changed.contains(&class.name) || !self.old.contains_key(&class.name))
    }

    /// Whether a method has code only in the new version of an old class.
    pub(crate) fn gains_code(&self, class: &str, name: &str, descriptor: &str) -> bool {
        let has_code = |side: &Classes| {
            side.get(class).map(|own| own.method(name, descriptor).is_some_and(|own| own.code.is_some()))
        };
        (has_code(&self.old), has_code(&self.new)) == (Some(false), Some(true))
    }

    /// The supertypes that classes of the old jar gain, each with those classes.
    pub(crate) fn gained(&self) -> BTreeMap<String, Vec<String>> {
        let mut gained = BTreeMap::<_, Vec<_>>::new();
        for name in self.reshaped() {
            let before = self.supertypes(&self.old, name);
            for own in self.supertypes(&self.new, name).difference(&before) {
                gained.entry(own.clone()).or_default().push(name.clone());
            }
        }
        gained
    }

    /// The classes whose direct supertypes differ.
    pub(crate) fn reshaped(&self) -> impl Iterator<Item = &String> {
        let differs =
            |old: &Class| self.new.get(&old.name).is_some_and(|new| !old.supertypes().eq(new.supertypes()));
        self.old.iter().filter(move |(_, old)| differs(old)).map(|(name, _)| name)
    }

    pub(crate) fn supertypes(&self, side: &Classes, name: &str) -> BTreeSet<String> {
        self.lineage(side, name).into_iter().skip(1).map(|(name, _)| name).collect()
    }
}

/// As [`Versions::changed_pairs`].
pub(crate) fn changed_pairs<'c>(
    old: &'c Classes,
    new: &'c Classes,
) -> impl Iterator<Item = (&'c Class, &'c Class)> {
    let pairs = old.values().filter_map(|old| Some((&**old, &**new.get(&old.name)?)));
    pairs.filter(|(old, new)| {
        !std::ptr::eq(*old, *new)
            && (old.file.access, &old.fields, &old.methods) != (new.file.access, &new.fields, &new.methods)
    })
}

/// As [`Versions::lineage`], with the classes that `find` knows.
pub(crate) fn lineage(
    name: &str,
    find: &dyn Fn(&str) -> Option<Rc<Class>>,
) -> Vec<(String, Option<Rc<Class>>)> {
    let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
    let mut open = std::collections::VecDeque::from([name.to_owned()]);
    while let Some(name) = open.pop_front() {
        if seen.insert(name.clone()) {
            let class = find(&name);
            if let Some(class) = &class {
                open.extend(class.interfaces.iter().cloned());
                class.parent.iter().for_each(|parent| open.push_front(parent.clone()));
            }
            all.push((name, class));
        }
    }
    all
}

/// `Object` is the same in each JDK, so most fixes need no library.
fn object() -> Option<Rc<Class>> {
    const METHODS: &str = "<init>()V getClass()Ljava/lang/Class; hashCode()I equals(Ljava/lang/Object;)Z toString()Ljava/lang/String; \
        notify()V notifyAll()V wait()V wait(J)V wait(JI)V clone()Ljava/lang/Object; finalize()V";
    let mut file = ClassFile::new(52, PUBLIC, OBJECT, None);
    for method in METHODS.split(' ') {
        let (name, descriptor) = method.split_at(method.find('(')?);
        let access = if ["clone", "finalize"].contains(&name) { PROTECTED } else { PUBLIC };
        file.methods.push(Entry::new(&mut file.pool, access, name, descriptor));
    }
    Some(Rc::new(Class { parent: None, ..Class::of(file).ok()? }))
}
