//! Checks a class loader that loads its first host after the switch.
//!
//! That host is being defined meanwhile, and loading one of its subclasses would make that fail. So only class files are read.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use suture_classfile::Class;

use crate::jvm::{Jvm, Object};
use crate::request::{Fact, Patch};

/// Whether the new code of a patch would fail to link in a loader.
pub fn is_unfit(jvm: &Jvm, loader: Object, patch: &Patch) -> bool {
    let mut files = Files { jvm, loader, known: BTreeMap::new() };
    patch.conditions.iter().any(|condition| match &condition.facts[..] {
        [Fact::LacksClass(class)] => !jvm.has_file(loader, class) && jvm.find_loaded(loader, class).is_none(),
        [Fact::LacksMember(class, name, descriptor)] => files.lack(class, name, descriptor),
        [Fact::OtherLoader(class)] => jvm.parent(loader).is_some_and(|parent| jvm.has_file(parent, class)),
        _ => false,
    })
}

struct Files<'f> {
    jvm: &'f Jvm,
    loader: Object,
    known: BTreeMap<String, Option<Class>>,
}

impl Files<'_> {
    /// A class that lacks a supertype fails with the fixed jar too.
    fn lack(&mut self, owner: &str, name: &str, descriptor: &str) -> bool {
        let (jvm, loader) = (self.jvm, self.loader);
        let (mut pending, mut seen) = (alloc::vec![String::from(owner)], BTreeSet::new());
        while let Some(next) = pending.pop() {
            let read = || Class::read(&jvm.scope().file(loader, &next).ok()?).ok();
            let class = self.known.entry(next.clone()).or_insert_with(read).as_ref();
            let Some(class) = class.filter(|class| class.access_of(name, descriptor).is_none()) else {
                return false;
            };
            let above = class.supertypes().filter(|above| name != "<init>" && seen.insert((*above).clone()));
            pending.extend(above.cloned());
        }
        true
    }
}
