//! Finds the classes that new code needs from a jar which its loader has closed. They must be loaded already.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::{PRIVATE, STATIC};
use suture_classfile::{Class, Member, Method, shown};
use suture_delta::Delta;
use suture_delta::jvm::{Condition, Fact};

use crate::jar::{Jar, ReaderAt};
use crate::names::{self, CONSTRUCTOR};

/// One condition for each class that the new calls need, however indirectly. An override counts if its class is in use.
pub fn closed_jar_conditions(delta: &Delta, jar: &Jar<impl ReaderAt>) -> Vec<Condition> {
    let mut pending: Vec<(Member, Option<&str>)> =
        new_calls(delta).into_iter().map(|used| (used, None)).collect();
    if pending.iter().all(|(used, _)| jar.summary(&format!("{}.class", shown(&used.owner))).is_none()) {
        return Vec::new();
    }
    let files = jar.names().filter_map(|path| path.strip_suffix(".class").and_then(|_| jar.read(path).ok()));
    let classes: BTreeMap<_, _> =
        files.flat_map(|file| Class::read(&file)).map(|class| (class.name.clone(), class)).collect();
    let mut heirs = BTreeMap::<_, Vec<_>>::new();
    for class in classes.values() {
        class.supertypes().for_each(|above| heirs.entry(above).or_default().push(class.name.as_str()));
    }
    let (mut seen, mut needed) = (BTreeSet::new(), BTreeSet::new());
    while let Some((used, heir)) = pending.pop() {
        let is_new = !seen.contains(&(used.clone(), None)) && seen.insert((used.clone(), heir));
        let Some(class) = classes.get(&used.owner).filter(|_| is_new) else { continue };
        let in_class = |owner: &str| names::of_class(owner, &used.name, &used.descriptor);
        let method = class.method(&used.name, &used.descriptor);
        if let Some(method) = method {
            needed.extend(
                names::types(method).filter(|name| classes.contains_key(*name)).map(|name| (name, heir)),
            );
            pending.extend(calls(method).into_iter().map(|callee| (callee, heir)));
        } else {
            pending.extend(class.supertypes().map(|above| (in_class(above), heir)));
        }
        if used.name != CONSTRUCTOR && method.is_none_or(|method| method.access & (STATIC | PRIVATE) == 0) {
            pending
                .extend(heirs.get(&class.name).into_iter().flatten().map(|own| (in_class(own), Some(*own))));
        }
    }
    let condition = |(class, heir): (&str, Option<&str>)| Condition {
        function: names::class(class),
        why: "is needed by the new code, and its loader has closed the jar".to_owned(),
        facts: heir
            .map(shown)
            .map(Fact::Initialised)
            .into_iter()
            .chain([Fact::LacksClass(shown(class))])
            .collect(),
        refuses: true,
    };
    needed.into_iter().map(condition).collect()
}

fn calls(method: &Method) -> BTreeSet<Member> {
    method.code.iter().flat_map(names::uses).map(|(_, used)| used.clone()).collect()
}

/// The members that a method of the delta uses, and its old version did not.
fn new_calls(delta: &Delta) -> Vec<Member> {
    let Some(classes) = delta.meta.kind.classes() else { return Vec::new() };
    let read = |symbol| Class::read(delta.content(symbol)?).ok();
    let (hosts, mut all) = (classes.hosts.iter().map(|host| (read(host.old), host.new)), Vec::new());
    for (old, new) in hosts.chain(classes.added.iter().map(|class| (None, class.content))) {
        for method in read(new).iter().flat_map(|class| &class.methods) {
            let before = old.as_ref().and_then(|old| old.method(&method.name, &method.descriptor));
            all.extend(&calls(method) - &before.map_or_default(calls));
        }
    }
    all
}
