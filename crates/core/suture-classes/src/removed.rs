//! Judges what a fix takes away: a loaded class keeps its members and their access, and the old jar keeps its classes.

use std::cell::LazyCell;
use std::collections::HashSet;

use suture_classfile::access::{FINAL, PUBLIC, STATIC, SYNTHETIC};
use suture_classfile::opcode::{GETFIELD, GETSTATIC, PUTFIELD, PUTSTATIC};
use suture_classfile::{Class, Field, Instruction, Method, Value, shown};
use suture_delta::RefusalCode::{InitialiserChanged, TypeLayoutChanged, VtableChanged};
use suture_delta::jvm::Fact;

use crate::findings::Findings;
use crate::initialiser::decision;
use crate::names::{self, CONSTRUCTOR, INITIALISER};
use crate::numbered::{is_numbered, is_numbered_class};
use crate::shapes::BY_REFLECTION;
use crate::versions::{Found, Versions};

const REMOVED: &str = "the fix removes it, but reflection and other jars would still reach it";
const NARROWED: &str = "it is no longer public, but reflection and other jars would still reach it";

pub(crate) fn check(versions: &Versions<'_>, findings: &mut Findings<'_>) {
    versions.old.values().for_each(|class| lost_lambdas(versions, class, findings));
    let users =
        || versions.old.values().flat_map(|class| names::uses_in(class).map(move |(_, used)| (class, used)));
    let called =
        LazyCell::new(|| users().map(|(_, used)| (&used.name, &used.descriptor)).collect::<HashSet<_>>());
    let used = LazyCell::new(|| {
        users()
            .filter(|(class, used)| class.name != used.owner)
            .map(|(_, used)| &used.owner)
            .collect::<HashSet<_>>()
    });
    for class in versions.old.values().filter(|class| !versions.new.contains_key(&class.name)) {
        let symbol = names::class(&class.name);
        if is_numbered_class(&class.name) || class.methods.iter().all(|method| method.code.is_none()) {
            continue;
        }
        if class.file.access & PUBLIC != 0
            || !used.contains(&class.name)
            || class.interfaces.iter().any(|name| name == "java/io/Serializable")
        {
            findings.refuse_or_leave(VtableChanged, Some(class), &symbol, REMOVED);
        } else {
            findings.expose_if(vec![Fact::Objects(shown(&class.name))], &symbol, "is removed by the fix");
        }
    }
    for (old, new) in versions.changed_pairs() {
        if old.file.access & !new.file.access & PUBLIC != 0 {
            findings.refuse_or_leave(VtableChanged, Some(new), &names::class(&old.name), NARROWED);
        }
        let methods = old.methods.iter().map(|method| (method.access, &method.name, &method.descriptor));
        let fields = old.fields.iter().filter(|field| field.access & STATIC == 0);
        for (access, name, descriptor) in
            methods.chain(fields.map(|field| (field.access, &field.name, &field.descriptor)))
        {
            let is_public = access & (PUBLIC | SYNTHETIC) == PUBLIC
                && (old.file.access & PUBLIC != 0 || name.starts_with("get"));
            let is_looked_up = || {
                BY_REFLECTION.contains(&name.as_str())
                    || old.method(name, descriptor).is_some_and(|method| {
                        method.annotations.iter().any(|text| crate::shapes::matters(text))
                    })
            };
            // The callers in the jar have moved to a method with other parameters.
            let is_superseded = || {
                new.methods
                    .iter()
                    .any(|method| method.name == *name && old.method(name, &method.descriptor).is_none())
                    && called.contains(&(name, descriptor))
            };
            let is_inherited =
                || matches!(versions.resolve(&names::of_class(&old.name, name, descriptor)), Found::In(..));
            let message = match new.access_of(name, descriptor) {
                Some(after) if is_public && after & PUBLIC == 0 => NARROWED,
                None if (is_public || is_looked_up()) && !is_inherited() && !is_superseded() => REMOVED,
                _ => continue,
            };
            findings.refuse_or_leave(VtableChanged, Some(new), &names::member(&old.name, name), message);
        }
        lost_fields(versions, old, new, findings);
        renumbered(old, new, findings);
    }
}

/// A lambda or an anonymous object keeps its old code if the new jar has no partner for it.
fn lost_lambdas(versions: &Versions<'_>, class: &Class, findings: &mut Findings<'_>) {
    let is_lost = versions.new.get(&class.name).map_or(
        is_numbered_class(&class.name) && class.methods.len() > 1,
        |fixed| {
            class.methods.iter().any(|body| {
                is_numbered(body)
                    && !body.name.starts_with("access$")
                    && fixed.method(&body.name, &body.descriptor).is_none()
                    && !is_used_up(class, body)
            })
        },
    );
    if is_lost {
        // Until its maker is initialised, no old frame can make another one.
        let maker = if versions.new.contains_key(&class.name) {
            &*class.name
        } else {
            class.name.rsplit_once('$').unwrap_or_default().0
        };
        let outermost = names::outermost(&class.name);
        let maker = if versions.old.contains_key(maker) { maker } else { outermost };
        let why = "may have made lambdas or anonymous objects, which would keep their old code";
        for witness in [maker, &class.name] {
            findings.refuse_if(vec![Fact::Initialised(shown(witness))], &names::class(outermost), why);
        }
    }
}

/// Whether each lambda with this body goes straight to a method of the JDK that calls it and doesn't keep it.
fn is_used_up(class: &Class, body: &Method) -> bool {
    const CALLERS: [&str; 11] = [
        "forEach",
        "forEachOrdered",
        "computeIfAbsent",
        "computeIfPresent",
        "compute",
        "removeIf",
        "ifPresent",
        "orElseGet",
        "anyMatch",
        "allMatch",
        "noneMatch",
    ];
    let pairs =
        class.methods.iter().flat_map(|method| &method.code).flat_map(|code| code.instructions.windows(2));
    let mut sites = pairs.filter(|pair| matches!(&pair[0], Instruction::Dynamic(call)
        if call.bootstrap.iter().any(|value| matches!(value, Value::Handle(_, target) if target.name == body.name)))).peekable();
    sites.peek().is_some()
        && sites.all(|pair| {
            matches!(&pair[1], Instruction::Member(_, taker)
        if taker.owner.starts_with("java/util/") && CALLERS.contains(&&*taker.name))
        })
}

/// New code neither reads nor maintains a removed field. That loses its content, and leaves old code without it after a revert.
fn lost_fields(versions: &Versions<'_>, old: &Class, new: &Class, findings: &mut Findings<'_>) {
    let options = findings.options;
    let is_stated =
        |field: &Field| options.values.keys().any(|given| names::is_member(given, &new.name, &field.name));
    let is_converted =
        new.fields.iter().any(is_stated) || options.compatible_types.contains_key(&names::class(&old.name));
    for field in old.fields.iter().filter(|field| new.field(&field.name, &field.descriptor).is_none()) {
        let is_used = |opcode: u8, by: &dyn Fn(&str) -> bool| {
            let methods = versions
                .old
                .values()
                .filter(|class| names::package(&class.name) == names::package(&old.name));
            let methods = methods.flat_map(|class| &class.methods).filter(|method| by(&method.name));
            let mut uses = methods.flat_map(|method| &method.code).flat_map(names::uses);
            uses.any(|(how, used)| how == opcode && used.name == field.name && used.owner == old.name)
        };
        let is_lost = if field.access & STATIC == 0 {
            !is_converted && is_used(PUTFIELD, &|_| true) && is_used(GETFIELD, &|name| name != CONSTRUCTOR)
        } else {
            let is_container = |field: &Field| {
                field.descriptor.starts_with("Ljava/util/")
                    && !field.descriptor.contains("/regex/")
                    && !field.descriptor.contains("/logging/")
                    || versions
                        .new
                        .contains_key(field.descriptor.trim_start_matches('L').trim_end_matches(';'))
            };
            let has_successor = versions.new.values().any(|class| {
                let before = versions.old.get(&class.name);
                let mut added = class.fields.iter().filter(|other| {
                    before.is_none_or(|old| old.field(&other.name, &other.descriptor).is_none())
                });
                added.any(|other| {
                    other.constant.is_none()
                        && (class.name == old.name || other.descriptor == field.descriptor)
                })
            });
            has_successor
                && decision(options, &old.name, &field.name).is_none()
                && (is_used(PUTSTATIC, &|name| name != INITIALISER)
                    || is_container(field) && is_used(GETSTATIC, &|name| name != INITIALISER))
        };
        if is_lost && field.access & SYNTHETIC == 0 {
            let message =
                "the fix removes or renames the field, so the patch and a revert would each lose its content";
            findings.refuse_or_accept(
                TypeLayoutChanged,
                new,
                &names::member(&old.name, &field.name),
                message,
            );
        }
    }
}

/// A stored number gets another meaning if a constant takes over the value of another.
fn renumbered(old: &Class, new: &Class, findings: &mut Findings<'_>) {
    let changed = |class: &Class, other: &Class| -> Vec<Field> {
        let numbers = class.fields.iter().filter(|field| {
            field.access & (STATIC | FINAL) == STATIC | FINAL
                && matches!(field.constant, Some(Value::Int(_) | Value::Long(_)))
        });
        let differs = |field: &&Field| {
            other
                .field(&field.name, &field.descriptor)
                .is_none_or(|partner| partner.constant != field.constant)
        };
        numbers.filter(differs).cloned().collect()
    };
    let (before, after) = (changed(old, new), changed(new, old));
    for field in &before {
        let is_kept = |field: &Field| {
            [old, new].iter().all(|class| class.field(&field.name, &field.descriptor).is_some())
        };
        if let Some(heir) =
            after.iter().find(|heir| heir.constant == field.constant && (is_kept(field) || is_kept(heir)))
        {
            let message = format!(
                "its value now means {}, but stored values and other jars keep the old numbers",
                shown(&heir.name)
            );
            findings.refuse_or_accept(
                InitialiserChanged,
                new,
                &names::member(&old.name, &field.name),
                &message,
            );
        }
    }
}
