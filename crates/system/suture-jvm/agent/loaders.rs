//! Checks a class loader when its first host gets a patch.
//!
//! That host is being defined meanwhile, and loading one of its subclasses would make that fail. So only class files are read.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use suture_classfile::Class;

use crate::jvm::{Jvm, Object};
use crate::request::{Fact, Host, Patch};

/// Whether the new code of a patch would fail to link in a loader.
pub fn is_unfit(jvm: &Jvm, loader: Object, patch: &Patch) -> bool {
    let mut files = Files { jvm, loader, known: BTreeMap::new() };
    patch.conditions.iter().any(|condition| match &condition.facts[..] {
        [Fact::LacksClass(class)] => !jvm.has_file(loader, class) && jvm.find_loaded(loader, class).is_none(),
        [Fact::LacksMember(class, name, descriptor)] => files.lack(class, name, descriptor),
        [Fact::OtherLoader(class)] => jvm.parent(loader).is_some_and(|parent| jvm.has_file(parent, class)),
        [Fact::NamedModule] => patch.hosts.iter().any(|host| jvm.has_named_module(loader, &host.name)),
        [Fact::SecurityManager] => jvm.has_security_manager(),
        [Fact::ReflectionForbidden] => jvm.forbids_reflection(),
        _ => false,
    })
}

/// Whether a loader has the old file of the host `first`, and another version of a second one.
pub fn has_other_version(jvm: &Jvm, loader: Object, patch: &Patch, first: &Host) -> bool {
    let is_old = |host: &Host| jvm.scope().file(loader, &host.name).ok().map(|file| host.is_old(&file));
    // The switch itself compares the loaded ones.
    let mut others = patch
        .hosts
        .iter()
        .filter(|host| host.name != first.name && jvm.find_loaded(loader, &host.name).is_none());
    // If the jar was replaced on disk, the loader's files say nothing about its classes.
    others.any(|host| is_old(host) == Some(false)) && is_old(first) == Some(true)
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
