//! Finds references between jars that an update would break. A JVM notices one only when it first runs that code.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::{Class, Instruction, Member, Value};

use crate::jar::{Jar, ReaderAt};

/// Supertypes from the JDK that have no members but those of `Object`. Any other may have the wanted member.
const EMPTY: [&str; 3] = ["java/lang/Object", "java/io/Serializable", "java/lang/Cloneable"];
const OF_OBJECT: [&str; 9] =
    ["clone", "equals", "finalize", "getClass", "hashCode", "notify", "notifyAll", "toString", "wait"];

/// A reference that doesn't resolve.
#[derive(Debug, PartialEq, Eq)]
pub struct Broken {
    /// The index of the jar that has it.
    pub user: usize,
    /// The index of the jar that should satisfy it. The absent jars are counted after the others.
    pub provider: usize,
    /// The class or member.
    pub what: String,
}

/// A class without its code.
struct Outline {
    jar: usize,
    supertypes: Vec<String>,
    members: BTreeSet<String>,
}

#[derive(Default)]
struct ClassPath {
    classes: BTreeMap<String, Outline>,
    /// A class, its member or nothing, and the jar that refers to it.
    references: BTreeSet<(String, String, usize)>,
}

impl ClassPath {
    fn read(jars: &[Jar<impl ReaderAt>]) -> Self {
        let mut path = Self::default();
        for (index, jar) in jars.iter().enumerate() {
            let names = jar
                .names()
                .filter(|name| !name.starts_with("META-INF/") && name.strip_suffix(".class").is_some());
            for class in names.filter_map(|name| Class::read(&jar.read(name).ok()?).ok()) {
                path.add(&class, index);
            }
        }
        path
    }

    fn add(&mut self, class: &Class, jar: usize) {
        let member = |Member { owner, name, descriptor, .. }: &Member| {
            (owner.clone(), format!("{name} {descriptor}"), jar)
        };
        self.references.extend(class.supertypes().map(|name| (name.clone(), String::new(), jar)));
        for instruction in
            class.methods.iter().flat_map(|method| &method.code).flat_map(|code| &code.instructions)
        {
            match instruction {
                Instruction::Member(_, used) => self.references.extend([member(used)]),
                Instruction::Type(_, name) | Instruction::Load(Value::Class(name)) => {
                    self.references.extend([(name.clone(), String::new(), jar)]);
                }
                Instruction::Dynamic(site) => {
                    self.references.extend(site.bootstrap.iter().filter_map(|value| {
                        if let Value::Handle(_, used) = value { Some(member(used)) } else { None }
                    }));
                }
                _ => {}
            }
        }
        let fields = class.fields.iter().map(|field| format!("{} {}", field.name, field.descriptor));
        let members = class
            .methods
            .iter()
            .map(|method| format!("{} {}", method.name, method.descriptor))
            .chain(fields)
            .collect();
        self.classes.entry(class.name.clone()).or_insert(Outline {
            jar,
            supertypes: class.supertypes().cloned().collect(),
            members,
        });
    }

    /// Whether a class has a member. `None` if that depends on a class outside the jars.
    fn has(&self, owner: &str, member: &str) -> Option<bool> {
        let (name, own) = (member.split(' ').next()?, self.classes.get(owner)?);
        if member.is_empty() || OF_OBJECT.contains(&name) || name == "<init>" {
            return Some(name != "<init>" || own.members.contains(member));
        }
        let (mut queue, mut seen, mut answer) = (vec![owner], BTreeSet::from(EMPTY), Some(false));
        while let Some(next) = queue.pop() {
            match self.classes.get(next) {
                Some(class) if class.members.contains(member) => return Some(true),
                Some(class) => {
                    queue
                        .extend(class.supertypes.iter().map(String::as_str).filter(|name| seen.insert(name)));
                }
                None => answer = None,
            }
        }
        answer
    }
}

/// The first reference that only `new` lacks. Both lists have the same order, and `absent` has dependencies that are in neither.
pub fn newly_broken<R: ReaderAt>(old: &[Jar<R>], new: &[Jar<R>], absent: &[Jar<R>]) -> Option<Broken> {
    fn package(class: &str) -> &str {
        class.rsplit_once('/').unwrap_or_default().0
    }
    let [before, after] = [old, new].map(ClassPath::read);
    let packages: BTreeMap<_, _> =
        before.classes.iter().map(|(name, class)| (package(name), class.jar)).collect();
    // The service has done without these, so they belong to optional features.
    let optional: BTreeSet<_> = before
        .references
        .iter()
        .filter(|(owner, ..)| !before.classes.contains_key(owner))
        .map(|(owner, ..)| package(owner))
        .collect();
    after.references.iter().find_map(|reference @ (owner, member, user)| {
        let provider = match (after.classes.get(owner), before.classes.get(owner)) {
            (Some(class), _) => (after.has(owner, member) == Some(false)).then_some(class.jar)?,
            (None, Some(removed)) => removed.jar,
            (None, None) if optional.contains(package(owner)) || owner.starts_with('[') => return None,
            (None, None) => {
                let dependency =
                    absent.iter().position(|jar| jar.summary(&format!("{owner}.class")).is_some());
                dependency.map(|at| new.len() + at).or(packages.get(package(owner)).copied())?
            }
        };
        let was_broken = before.references.contains(reference) && before.has(owner, member) == Some(false);
        let what = format!("{owner}.{}", member.split(' ').next()?).trim_end_matches('.').replace('/', ".");
        (provider != *user && !was_broken).then_some(Broken { user: *user, provider, what })
    })
}
