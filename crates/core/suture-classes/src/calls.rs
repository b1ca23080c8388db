//! Finds out whether a jar calls code that differs between two versions of one of its dependencies.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::{PRIVATE, STATIC};
use suture_classfile::{Class, Code, Instruction, Member, Value};

use crate::jar::{Jar, is_class};
use crate::names;

const INITIALISER: &str = "<clinit>";
const CONSTRUCTOR: &str = "<init>";
/// Parts of the names of the methods that find or run code by reflection.
const LOOKUPS: [&str; 5] = ["Constructor", "Method", "find", "forName", "newInstance"];

/// Follows calls, overriding methods, static initialisers, the methods of objects that are created,
/// and reflection on the classes and methods that constants name.
/// A changed resource counts as reached. `None` if a jar or a class can't be read.
pub fn calls_changed_code(jar: &[u8], [old, new]: [&[u8]; 2]) -> Option<bool> {
    if resources(old)? != resources(new)? {
        return Some(true);
    }
    let (callers, old, new) = (classes(jar)?, classes(old)?, classes(new)?);
    // The class of a receiver is unknown, also because reflection may have made it.
    let mut overriding = BTreeMap::<_, Vec<_>>::new();
    for member @ (_, name, descriptor) in new.values().chain(old.values()).flat_map(instance_methods) {
        overriding.entry((name, descriptor)).or_default().push(member);
    }
    let mut pending: Vec<_> = callers.values().flat_map(names::uses_in).map(key).collect();
    let (mut seen, mut reflection) = (BTreeSet::new(), Reflection::default());
    for method in callers.values().flat_map(|class| &class.methods) {
        reflection.note(method.code.as_ref());
    }
    while let Some(member @ (owner, name, descriptor)) = pending.pop().or_else(|| {
        pending.extend(reflection.targets(&new).filter(|target| !seen.contains(target)));
        pending.pop()
    }) {
        pending.extend(overriding.remove(&(name, descriptor)).into_iter().flatten());
        let Some(class) = new.get(owner).or(callers.get(owner)).filter(|_| seen.insert(member)) else {
            continue;
        };
        let method = class.method(name, descriptor);
        if method.is_none() || name == INITIALISER {
            pending.extend(class.supertypes().map(|parent| (parent.as_str(), name, descriptor)));
        }
        if !new.contains_key(owner) {
            continue;
        }
        if old
            .get(owner)
            .is_none_or(|before| before.method(name, descriptor) != method || before.parent != class.parent)
        {
            return Some(true);
        }
        pending.push((owner, INITIALISER, "()V"));
        // The application and the JDK may call any method of an object that they get.
        if name == CONSTRUCTOR {
            pending.extend(instance_methods(class));
        }
        pending.extend(method.into_iter().flat_map(|method| &method.code).flat_map(names::uses).map(key));
        reflection.note(method.and_then(|method| method.code.as_ref()));
    }
    Some(false)
}

/// The names that the reached code may look up by reflection.
#[derive(Default)]
struct Reflection {
    is_used: bool,
    /// Its strings and class literals, with slashes in place of dots.
    names: BTreeSet<String>,
}

impl Reflection {
    fn note(&mut self, code: Option<&Code>) {
        let reflects = |(_, member): (u8, &Member)| {
            ["java/lang/Class", "java/lang/invoke/MethodHandles$Lookup"].contains(&&*member.owner)
                && LOOKUPS.iter().any(|part| member.name.contains(part))
        };
        self.is_used |= code.into_iter().flat_map(names::uses).any(reflects);
        for instruction in code.iter().flat_map(|code| &code.instructions) {
            if let Instruction::Load(Value::Text(name) | Value::Class(name)) = instruction {
                self.names.insert(name.replace('.', "/"));
            }
        }
    }

    /// The methods with one of these names, and the constructors and initialisers of such classes.
    fn targets<'c>(
        &self,
        classes: &'c BTreeMap<String, Class>,
    ) -> impl Iterator<Item = (&'c str, &'c str, &'c str)> {
        let all = classes.values().filter(|_| self.is_used).flat_map(|class| {
            class.methods.iter().map(move |method| (&*class.name, &*method.name, &*method.descriptor))
        });
        all.filter(|(owner, name, _)| self.names.contains(if name.starts_with('<') { *owner } else { *name }))
    }
}

fn key((_, member): (u8, &Member)) -> (&str, &str, &str) {
    (&member.owner, &member.name, &member.descriptor)
}

fn instance_methods(class: &Class) -> impl Iterator<Item = (&str, &str, &str)> {
    let methods = class
        .methods
        .iter()
        .filter(|method| method.access & (PRIVATE | STATIC) == 0 && method.name != CONSTRUCTOR);
    methods.map(|method| (&*class.name, &*method.name, &*method.descriptor))
}

/// The lengths and checksums of the files that code may read, without those that describe the release.
fn resources(content: &[u8]) -> Option<BTreeMap<String, (u64, u32)>> {
    let jar = Jar::open(content, content.len() as u64).ok()?;
    let counts = |path: &&str| {
        path.starts_with("META-INF/services/")
            || !(path.starts_with("META-INF/")
                || [".class", "/", "version.properties"].iter().any(|end| path.ends_with(end)))
    };
    jar.names().filter(counts).map(|path| Some((path.to_owned(), jar.summary(path)?))).collect()
}

fn classes(content: &[u8]) -> Option<BTreeMap<String, Class>> {
    let jar = Jar::open(content, content.len() as u64).ok()?;
    let read = |path| Class::read(&jar.read(path).ok()?).ok().map(|class| (class.name.clone(), class));
    jar.names().filter(|path| is_class(path)).map(read).collect()
}
