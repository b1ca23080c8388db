//! Finds out whether a jar calls code that differs between two versions of one of its dependencies.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::Class;

use crate::jar::{Jar, is_class};
use crate::names;

const INITIALISER: &str = "<clinit>";

/// Follows calls through the dependency by their declared classes and the supertypes of those. Overriding methods,
/// reflection and the calls of static initialisers are not followed. `None` if a jar or a class can't be read.
pub fn calls_changed_code(jar: &[u8], [old, new]: [&[u8]; 2]) -> Option<bool> {
    let (callers, old, new) = (classes(jar)?, classes(old)?, classes(new)?);
    let used = callers.values().flat_map(names::uses_in);
    let mut pending: Vec<_> =
        used.map(|(_, member)| (&*member.owner, &*member.name, &*member.descriptor)).collect();
    let mut seen = BTreeSet::new();
    while let Some(member @ (owner, name, descriptor)) = pending.pop() {
        let Some(class) = new.get(owner).or(callers.get(owner)).filter(|_| seen.insert(member)) else {
            continue;
        };
        let method = class.method(name, descriptor);
        if method.is_none() {
            pending.extend(class.supertypes().map(|parent| (parent.as_str(), name, descriptor)));
        }
        if !new.contains_key(owner) {
            continue;
        }
        let Some(before) = old.get(owner) else { return Some(true) };
        if before.method(name, descriptor) != method {
            return Some(true);
        }
        if name == INITIALISER {
            continue;
        }
        pending.extend(class.field(name, descriptor).map(|_| (owner, INITIALISER, "()V")));
        let used = method.into_iter().flat_map(|method| &method.code).flat_map(names::uses);
        pending.extend(used.map(|(_, member)| (&*member.owner, &*member.name, &*member.descriptor)));
    }
    Some(false)
}

fn classes(content: &[u8]) -> Option<BTreeMap<String, Class>> {
    let jar = Jar::open(content, content.len() as u64).ok()?;
    let read = |path| Class::read(&jar.read(path).ok()?).ok().map(|class| (class.name.clone(), class));
    jar.names().filter(|path| is_class(path)).map(read).collect()
}
