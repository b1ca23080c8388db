//! Finds the old methods that pass each call on to a companion.
//!
//! A loaded class can't get another override, so the method that it inherits chooses by the receiver's class.
//! Nor can a method become synchronized, so its body moves to where it can take the lock.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::{ABSTRACT, PRIVATE, STATIC, SYNCHRONIZED};
use suture_classfile::{Class, Method, shown};
use suture_delta::RefusalCode::VtableChanged;
use suture_delta::jvm::Fact;

use crate::findings::{Findings, RESTART};
use crate::names;
use crate::versions::{Found, Versions};

/// By class, name and descriptor of the method, the classes that newly override it.
pub(crate) type Forwarded = BTreeMap<[String; 3], Vec<String>>;

pub(crate) fn forwarded(versions: &Versions<'_>, findings: &mut Findings<'_>) -> Forwarded {
    let mut all = Forwarded::new();
    for (old, new) in versions.pairs() {
        for own in new.methods.iter().filter(|own| own.code.is_some() && !own.name.starts_with('<')) {
            let key = |class: &String| [class, &own.name, &own.descriptor].map(String::clone);
            match old.method(&own.name, &own.descriptor).filter(|before| before.code.is_some()) {
                Some(before) if !before.access & own.access & SYNCHRONIZED != 0 => {
                    all.entry(key(&new.name)).or_default();
                }
                None if own.access & (STATIC | PRIVATE) == 0 => {
                    for class in overridden(versions, new, own, findings) {
                        all.entry(key(&class)).or_default().push(new.name.clone());
                    }
                }
                _ => {}
            }
        }
    }
    all
}

/// Lets those `foreign` classes become hosts that pass calls on. Their loaders must have the overriding classes.
pub(crate) fn admit_foreign(
    forwarded: &Forwarded,
    foreign: &mut BTreeSet<String>,
    findings: &mut Findings<'_>,
) {
    let hosts = forwarded.iter().filter(|([class, ..], _)| foreign.contains(class));
    for ([class, name, _], overrider) in
        hosts.flat_map(|(method, all)| all.iter().map(move |own| (method, own)))
    {
        let why =
            format!("overrides a method of {}, whose class loader doesn't have it", names::class(class));
        findings.refuse_if(vec![Fact::LacksClass(shown(overrider))], &names::member(overrider, name), &why);
    }
    foreign.retain(|name| forwarded.keys().all(|[class, ..]| class != name));
}

/// The classes whose code a loaded class runs in place of a method that it gains.
fn overridden(
    versions: &Versions<'_>,
    new: &Class,
    own: &Method,
    findings: &mut Findings<'_>,
) -> Vec<String> {
    let (symbol, mut found, mut is_abstract) = (names::member(&new.name, &own.name), Vec::new(), false);
    for (name, class) in versions.lineage(&versions.old, &new.name) {
        let Some(class) = class else {
            findings.lack(new, &symbol, &name);
            continue;
        };
        let Some(access) =
            class.access_of(&own.name, &own.descriptor).filter(|access| access & (PRIVATE | STATIC) == 0)
        else {
            continue;
        };
        let after = versions.new.get(&name).and_then(|class| class.method(&own.name, &own.descriptor));
        if access & ABSTRACT != 0 {
            is_abstract = true;
        } else if access & SYNCHRONIZED == 0 && after.is_some_and(|after| after.code.is_some()) {
            found.push(name);
        } else {
            let message = format!(
                "it newly overrides a method of {} that is in the JDK, synchronized or removed",
                names::class(&name)
            );
            findings.refuse(VtableChanged, Some(new), &symbol, &message, RESTART);
        }
        if !class.is_interface() {
            break;
        }
    }
    // Each old class has an implementation of its own.
    let inherits = |other: &&std::rc::Rc<Class>| {
        let resolved = || versions.resolve(&names::of_class(&other.name, &own.name, &own.descriptor));
        !versions.old.contains_key(&other.name)
            && other.file.access & ABSTRACT == 0
            && matches!(resolved(), Found::In(class, _) if class.name == new.name)
    };
    if is_abstract
        && found.is_empty()
        && let Some(heir) = versions.new.values().find(inherits)
    {
        let message = format!("it was abstract, and the new class {} inherits it", names::class(&heir.name));
        findings.refuse(VtableChanged, Some(new), &symbol, &message, RESTART);
    }
    found
}
