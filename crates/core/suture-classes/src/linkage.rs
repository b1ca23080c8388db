//! Finds the circumstances in which new code would fail at its first use.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::{FINAL, PRIVATE, STATIC};
use suture_classfile::{Class, ClassFile, Instruction, Method, Value, shown};
use suture_delta::Delta;
use suture_delta::RefusalCode::{TypeLayoutChanged, UnresolvedReference};
use suture_delta::jvm::{Condition, Fact};

use crate::contents::Contents;
use crate::findings::Findings;
use crate::jar::Jar;
use crate::names::{self, CONSTRUCTOR, SUFFIX_START, package};
use crate::versions::Versions;

/// The version of class files, less this, is the version of Java.
const VERSION_OFFSET: u16 = 44;

pub(crate) fn check(jars: [&Jar<&[u8]>; 2], versions: &Versions<'_>, findings: &mut Findings<'_>) {
    for (old, new) in versions.changed_pairs() {
        for method in
            new.methods.iter().filter(|method| old.method(&method.name, &method.descriptor) != Some(method))
        {
            let symbol = names::member(&new.name, &method.name);
            if makes_unreadable_lambda(versions, new, method) {
                let message = "it makes a new serializable lambda, which could not be deserialized";
                findings.refuse_or_accept(UnresolvedReference, new, &symbol, message);
            }
            if method.access & (STATIC | PRIVATE) == 0
                && method.name != CONSTRUCTOR
                && old.method(&method.name, &method.descriptor).is_none()
            {
                virtual_method(versions, new, method, findings);
            }
        }
    }
    versions.changed_classes().for_each(|class| introspection(versions, class, findings));
    descriptors(jars, versions, findings);
}

/// An added class has no protection domain, and an old class doesn't list it as nested.
fn introspection(versions: &Versions<'_>, class: &Class, findings: &mut Findings<'_>) {
    let codes = class.methods.iter().flat_map(|method| &method.code);
    for pair in codes.flat_map(|code| code.instructions.windows(2)) {
        let (subject, asked) = match pair {
            [Instruction::Load(Value::Class(name)), Instruction::Member(_, asked)] => (name, asked),
            [Instruction::Member(_, call), Instruction::Member(_, asked)] if call.name == "getClass" => {
                (&class.name, asked)
            }
            _ => continue,
        };
        let is_about_nesting = asked.name.starts_with("getEnclosing") || asked.name == "getDeclaringClass";
        if (asked.name == "getProtectionDomain"
            || is_about_nesting && versions.old.contains_key(names::outermost(subject)))
            && versions.new.contains_key(subject)
            && !versions.old.contains_key(subject)
        {
            let message =
                format!("it calls {} on an added class, which would give another result", asked.name);
            findings.refuse_or_accept(UnresolvedReference, class, &names::class(&class.name), &message);
        }
    }
}

/// Whether a method names an interface and makes a proxy.
fn makes_proxy(method: &Method, interface: &str) -> bool {
    method.code.as_ref().is_some_and(|code| {
        code.instructions
            .iter()
            .any(|step| matches!(step, Instruction::Load(Value::Class(name)) if name == interface))
            && names::uses(code).iter().any(|(_, used)| used.name == "newProxyInstance")
    })
}

fn virtual_method(versions: &Versions<'_>, class: &Class, method: &Method, findings: &mut Findings<'_>) {
    let symbol = names::member(&class.name, &method.name);
    // The proxy of a class passes a call on to its target, whose calls of its own methods need no proxy.
    let is_called_from_outside = || {
        let others = versions.changed_classes().filter(|other| other.name != class.name);
        others
            .flat_map(names::uses_in)
            .any(|(_, used)| used.name == method.name && used.descriptor == method.descriptor)
    };
    if (class.file.access | method.access) & FINAL == 0 && (class.is_interface() || is_called_from_outside())
    {
        findings.refuse_if(
            vec![Fact::Proxy(shown(&class.name))],
            &symbol,
            "is new, and a proxy of its type does not pass it on",
        );
    }
    if class.is_interface()
        && versions.new.values().flat_map(|user| &user.methods).any(|user| makes_proxy(user, &class.name))
    {
        let message = "it is new, and the proxies that the jar makes of its type would lack it";
        findings.refuse_or_accept(UnresolvedReference, class, &symbol, message);
    }
    for above in versions.supertypes(&versions.new, &class.name) {
        if !versions.new.contains_key(&above) && !above.starts_with("java/") {
            let why =
                "overrides a method that the patch of another jar adds, and that patch would not call it";
            findings.refuse_if(vec![Fact::AddedMethod(shown(&above), shown(&method.name))], &symbol, why);
        }
    }
}

/// A serialized lambda names its body and the class that has made it, and neither may have moved to a companion.
fn makes_unreadable_lambda(versions: &Versions<'_>, class: &Class, method: &Method) -> bool {
    const READER: &str = "$deserializeLambda$";
    let is_added = |method: &Method| versions.is_added(&class.name, &method.name, &method.descriptor);
    let instructions = method.code.iter().flat_map(|code| &code.instructions);
    instructions.filter(|_| method.name != READER).any(|instruction| {
        let Instruction::Dynamic(call) = instruction else { return false };
        matches!(&call.bootstrap[..], [Value::Handle(_, factory), _, Value::Handle(_, body), _, Value::Int(flags), ..]
            if factory.name == "altMetafactory" && flags & 1 != 0
                && (is_added(method)
                    || versions.is_added(&body.owner, &body.name, &body.descriptor)
                    || class.methods.iter().any(|reader| reader.name == READER && is_added(reader))))
    })
}

/// A running module keeps its packages and directives, and a package keeps its annotations.
fn descriptors(jars: [&Jar<&[u8]>; 2], versions: &Versions<'_>, findings: &mut Findings<'_>) {
    let packages: BTreeSet<_> = versions.old.keys().map(|name| package(name)).collect();
    for name in versions.new.keys().map(|name| package(name)).filter(|name| !packages.contains(name)) {
        let why = "is a new package, which the running module can't get";
        findings.refuse_if(vec![Fact::NamedModule], &names::class(name.trim_end_matches('/')), why);
    }
    let paths: BTreeSet<_> =
        jars.iter().flat_map(|jar| jar.names()).filter(|path| path.ends_with("-info.class")).collect();
    for path in paths.into_iter().filter(|path| jars[0].summary(path) != jars[1].summary(path)) {
        let files = jars.map(|jar| ClassFile::read(&jar.read(path).ok()?).ok());
        if path.ends_with("module-info.class") {
            let [old, new] = files.map(|file| file.map(|file| file.module_directives()));
            if old != new {
                findings.refuse_if(
                    vec![Fact::NamedModule],
                    "module-info",
                    "has changed, and the running module keeps the old one",
                );
            }
        } else if findings.options.only.is_empty() && packages.contains(package(path)) {
            let [old, new] = files.map(|file| {
                let all = file
                    .and_then(|file| Class::of(file).ok())
                    .into_iter()
                    .flat_map(|class| class.annotations);
                all.filter(|text| crate::shapes::matters(text)).collect::<Vec<_>>()
            });
            if old != new {
                findings.refuse_or_leave(
                    TypeLayoutChanged,
                    None,
                    path,
                    "its annotations have changed, and reflection won't see that",
                );
            }
        }
    }
}

/// The conditions that follow from the classes of a delta. The comparison has only seen the jars and the JDK of its own machine.
pub fn link_conditions(delta: &Delta) -> Vec<Condition> {
    let Some(classes) = delta.meta.kind.classes() else { return Vec::new() };
    let read = |symbol| Class::read(delta.content(symbol)?).ok();
    let old: Vec<_> = classes.hosts.iter().filter_map(|host| read(host.old)).collect();
    let new =
        classes.hosts.iter().map(|host| host.new).chain(classes.added.iter().map(|class| class.content));
    let new: BTreeMap<_, _> = new.filter_map(read).map(|class| (class.name.clone(), class)).collect();
    let known: BTreeSet<_> = old.iter().flat_map(names::uses_in).map(|(_, used)| used).collect();
    // The process may lack an optional library that the old code has used too.
    let packages: BTreeSet<_> =
        old.iter().flat_map(types).map(package).filter(|name| !name.starts_with("java/")).collect();
    let known_types: BTreeSet<_> = old.iter().flat_map(types).collect();
    let (contents, mut all) = (Contents::of(delta), BTreeMap::new());
    // The runtime in the deltas of earlier releases needs the rights of its callers too.
    let is_privileged = new.keys().any(|name| name.ends_with("$Link$Step"));
    for class in new.values() {
        let function = names::class(class.name.split(SUFFIX_START).next().unwrap_or_default());
        let mut refuse = |fact: Fact, why: String| {
            all.entry(fact.clone()).or_insert_with(|| Condition {
                function: function.clone(),
                why,
                facts: vec![fact],
                refuses: true,
            });
        };
        if class.name[package(&class.name).len()..].starts_with(SUFFIX_START) {
            continue;
        }
        if class.name.ends_with("$Bridges") {
            refuse(
                if is_privileged { Fact::ReflectionForbidden } else { Fact::SecurityManager },
                "links its new code by reflection, which its security manager forbids".to_owned(),
            );
        }
        let java = class.file.version.0.saturating_sub(VERSION_OFFSET);
        refuse(Fact::JavaBefore(java), format!("is compiled for Java {java}, and the JVM is older"));
        let outside =
            types(class).filter(|name| !known_types.contains(name) && !packages.contains(package(name)));
        // A loader that has closed the jar finds only the classes that it has loaded.
        let inside = new_types(class, old.iter().find(|host| host.name == class.name));
        let inside = inside.filter(|name| contents.has(&shown(name)));
        // The check loads a host that added classes extend. Otherwise they would be missing while a thread loads it.
        let is_extended =
            classes.hosts.iter().any(|host| host.name == shown(&class.name) && !host.after_load.is_empty());
        let inside = inside.chain(is_extended.then_some(&*class.name));
        for name in outside.filter(|name| !new.contains_key(*name)).chain(inside) {
            // The check would load the old form.
            if classes.on_load().any(|own| own == shown(name)) {
                continue;
            }
            refuse(
                Fact::LacksClass(shown(name)),
                format!("uses {}, which the process doesn't have", names::class(name)),
            );
        }
        for (_, used) in names::uses_in(class).filter(|(_, used)| !known.contains(used)) {
            // Calls of method handles have the types of their arguments.
            let is_settled = used.owner.starts_with('[')
                || used.owner.starts_with("java/lang/invoke/")
                || new.get(&used.owner).is_some_and(|owner| {
                    owner.access_of(&used.name, &used.descriptor).is_some()
                        || classes.on_load().any(|own| own == shown(&owner.name))
                        || old.iter().all(|host| host.name != owner.name)
                });
            if !is_settled {
                let why = format!(
                    "uses {}, which the process doesn't have",
                    names::member(&used.owner, &used.name)
                );
                refuse(
                    Fact::LacksMember(shown(&used.owner), shown(&used.name), shown(&used.descriptor)),
                    why,
                );
            }
        }
    }
    all.into_values().collect()
}

/// The classes that the JVM loads for the code of a class.
fn types(class: &Class) -> impl Iterator<Item = &str> {
    class.methods.iter().flat_map(names::types).chain(class.supertypes().map(String::as_str))
}

/// The classes that a method of `class` uses, and its old version did not.
fn new_types<'c>(class: &'c Class, old: Option<&'c Class>) -> impl Iterator<Item = &'c str> {
    class.methods.iter().flat_map(move |method| {
        let before = old.and_then(|old| old.method(&method.name, &method.descriptor));
        let known: BTreeSet<_> = before.into_iter().flat_map(names::types).collect();
        names::types(method).filter(move |name| !known.contains(name))
    })
}
