//! Refuses the changes of a class that no rewriting can carry into a running JVM.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::{
    ABSTRACT, ENUM, FINAL, INTERFACE, NATIVE, PRIVATE, PUBLIC, STATIC, SYNCHRONIZED, SYNTHETIC, TRANSIENT,
    VOLATILE,
};
use suture_classfile::{Attribute, Class, Field, Instruction, Method, Value};
use suture_delta::RefusalCode::{InitChanged, TypeLayoutChanged, UnresolvedReference, VtableChanged};

use crate::findings::{Findings, RESTART};
use crate::names::{self, CONSTRUCTOR, INITIALISER};
use crate::versions::{Found, Versions};
use crate::{coroutines, initialiser};

/// Serialization looks these up by name.
pub(crate) const BY_REFLECTION: [&str; 5] =
    ["readObject", "writeObject", "readObjectNoData", "readResolve", "writeReplace"];

/// `releases` are the version numbers of the two jars. Returns the classes that get their new static initialisers.
pub(crate) fn check(
    versions: &Versions<'_>,
    releases: Option<(&str, &str)>,
    findings: &mut Findings<'_>,
) -> BTreeSet<String> {
    let mut initialisers = BTreeSet::new();
    for (old, new) in versions.pairs().filter(|(old, new)| !std::ptr::eq(*old, *new)) {
        let name = names::class(&old.name);
        if (old.file.access ^ new.file.access) & INTERFACE != 0
            || !old.file.access & new.file.access & PUBLIC != 0 && is_used_from_outside(versions, &old.name)
            || old.file.access & !new.file.access & ABSTRACT != 0
            || old.file.access & FINAL != 0
                && versions.new.values().any(|own| own.parent.as_ref() == Some(&old.name))
        {
            findings.refuse(TypeLayoutChanged, Some(new), &name, "its modifiers have changed", RESTART);
        }
        annotations(new, &name, &old.annotations, &new.annotations, findings);
        metadata(old, new, findings);
        new.fields.iter().for_each(|own| field(old, new, own, findings));
        new.methods
            .iter()
            .filter(|own| own.name != INITIALISER)
            .for_each(|own| method(versions, old, new, own, findings));
        if is_initialiser_replaced(versions, [old, new], releases, findings) {
            initialisers.insert(old.name.clone());
        }
    }
    supertypes(versions, findings);
    outside(versions, findings);
    initialisers
}

fn is_initialiser_replaced(
    versions: &Versions<'_>,
    [old, new]: [&Class; 2],
    releases: Option<(&str, &str)>,
    findings: &mut Findings<'_>,
) -> bool {
    const MESSAGE: &str = "it does something else than before, and it has run already";
    if old.method(INITIALISER, "()V") == new.method(INITIALISER, "()V")
        || initialiser::added_statements(old, new, findings.options).is_some()
    {
        return false;
    }
    let (name, symbol) = (names::class(&old.name), names::member(&old.name, INITIALISER));
    let is_ignored = findings.options.ignored_symbols.contains(&symbol);
    let fields = initialiser::changed_fields(old, new);
    let remedy = (!fields.is_empty() && !is_ignored)
        .then(|| format!("say --data '{name}.FIELD=keep' or '=overwrite' for {}", fields.join(", ")));
    if !is_ignored && releases.is_some_and(|releases| only_names_release(old, new, releases)) {
        findings.notes.insert(format!("{name} keeps the version number of the old jar"));
    } else if !is_ignored && initialiser::is_replaceable(versions, [old, new], findings.options) {
        let remedy = remedy.map_or_default(|remedy| format!("; to build for such a JVM, {remedy}"));
        findings.refuse_unless_unused(
            &old.name,
            &symbol,
            &format!("has changed, and has run already{remedy}"),
        );
        return true;
    } else if let Some(remedy) = remedy {
        findings.refuse(InitChanged, Some(new), &symbol, MESSAGE, &format!("{remedy}; or else {RESTART}"));
    } else {
        findings.refuse_or_leave(InitChanged, Some(new), &symbol, MESSAGE);
    }
    false
}

/// Whether new code in another package names a class, and so needs it to be public.
fn is_used_from_outside(versions: &Versions<'_>, class: &str) -> bool {
    versions.changed_classes().filter(|user| names::package(&user.name) != names::package(class)).any(
        |user| {
            // A lambda and a bridge also need access to the classes in their descriptors.
            user.file
                .clone()
                .write()
                .ok()
                .is_none_or(|file| file.into_iter().map(char::from).collect::<String>().contains(class))
        },
    )
}

/// Whether the initialiser differs only by the version number of its jar, as it does in each release.
fn only_names_release(old: &Class, new: &Class, (before, after): (&str, &str)) -> bool {
    let [was, is] = [before, after].map(|version| Instruction::Load(Value::Text(version.to_owned())));
    let mut method = new.method(INITIALISER, "()V").cloned();
    let all = method.iter_mut().flat_map(|own| &mut own.code).flat_map(|code| &mut code.instructions);
    all.filter(|own| **own == is).for_each(|own| *own = was.clone());
    // A plain number may mean anything.
    before.contains('.') && old.method(INITIALISER, "()V") == method.as_ref()
}

/// Whether an annotation may have an effect at run time.
pub(crate) fn matters(annotation: &str) -> bool {
    let harmless = [
        "Ljava/lang/",
        "Ljavax/annotation/N",
        "Lorg/jspecify/",
        "Lorg/checkerframework/",
        // These repeat the declarations of a class for its compiler.
        "Lkotlin/Metadata;",
        "Lscala/reflect/ScalaSignature;",
        "Lscala/reflect/ScalaLongSignature;",
    ];
    annotation.starts_with("Ljava/lang/annotation/")
        || !harmless.iter().any(|start| annotation.starts_with(start))
}

/// A loaded class keeps the metadata of the old jar, which serializers and validators read.
fn metadata(old: &Class, new: &Class, findings: &mut Findings<'_>) {
    fn members(class: &Class) -> BTreeMap<(&str, &str), &[Attribute]> {
        let fields =
            class.fields.iter().map(|field| (&*field.name, &*field.descriptor)).zip(&class.file.fields);
        let methods =
            class.methods.iter().map(|method| (&*method.name, &*method.descriptor)).zip(&class.file.methods);
        let all = fields.chain(methods.filter(|(_, entry)| entry.access & (PRIVATE | SYNTHETIC) == 0));
        all.map(|(key, entry)| (key, &entry.attributes[..]))
            .chain([(("", ""), &class.file.attributes[..])])
            .collect()
    }
    let before = members(old);
    for (key @ (name, _), attributes) in members(new) {
        let Some(previous) = before.get(&key) else { continue };
        let [was, is] =
            [old.file.metadata(previous), new.file.metadata(attributes)].map(Result::unwrap_or_default);
        // An option of the compiler decides whether a class has the names of parameters.
        let differs = |kind: &&&str| {
            was.get(*kind) != is.get(*kind)
                && (**kind != "parameter names" || was.contains_key(*kind) && is.contains_key(*kind))
        };
        if let Some(kind) = was.keys().chain(is.keys()).find(differs) {
            let symbol =
                if name.is_empty() { names::class(&new.name) } else { names::member(&new.name, name) };
            let message = format!("its {kind} have changed, and the loaded class keeps the old ones");
            findings.refuse_or_leave(TypeLayoutChanged, Some(new), &symbol, &message);
        }
    }
}

fn annotations(class: &Class, symbol: &str, old: &[String], new: &[String], findings: &mut Findings<'_>) {
    let [old, new] = [old, new]
        .map(|all| all.iter().filter(|text| matters(text)).map(|text| coroutines::without_lines(text)));
    if old.ne(new) {
        findings.refuse_or_leave(
            TypeLayoutChanged,
            Some(class),
            symbol,
            "its annotations have changed, and reflection won't see that",
        );
    }
}

fn supertypes(versions: &Versions<'_>, findings: &mut Findings<'_>) {
    for name in versions.reshaped() {
        let [before, after] = [&versions.old, &versions.new].map(|side| versions.supertypes(side, name));
        let has_default =
            |class: &Class| class.methods.iter().any(|own| own.access & STATIC == 0 && own.code.is_some());
        let is_carried = |own: &String| {
            !versions.old.contains_key(own)
                && versions.new.get(own).is_some_and(|class| class.is_interface() && !has_default(class))
        };
        if let Some(own) = before.symmetric_difference(&after).find(|own| !is_carried(own)) {
            let how = if before.contains(own) { "loses" } else { "gains" };
            let message = format!(
                "it {how} the supertype {}; only a new interface without default methods can be added",
                names::class(own)
            );
            findings.refuse(
                VtableChanged,
                versions.new.get(name).map(|own| &**own),
                &names::class(name),
                &message,
                RESTART,
            );
        }
    }
}

fn field(old: &Class, new: &Class, own: &Field, findings: &mut Findings<'_>) {
    let symbol = names::member(&new.name, &own.name);
    let before = old.field(&own.name, &own.descriptor);
    annotations(new, &symbol, before.map_or(&[], |before| &before.annotations), &own.annotations, findings);
    let is_named = || {
        let name = Instruction::Load(Value::Text(own.name.clone()));
        let updates = names::uses_in(new).any(|(_, used)| {
            ["newUpdater", "findVarHandle", "getDeclaredField"].contains(&used.name.as_str())
        });
        updates
            && new
                .methods
                .iter()
                .flat_map(|method| &method.code)
                .any(|code| code.instructions.contains(&name))
    };
    let refusal = match before {
        Some(before)
            if (before.access ^ own.access) & STATIC != 0 || before.access & !own.access & FINAL != 0 =>
        {
            "its modifiers have changed"
        }
        Some(before) => {
            if (before.access ^ own.access) & (VOLATILE | TRANSIENT) != 0 {
                findings.refuse_or_leave(
                    TypeLayoutChanged,
                    Some(new),
                    &symbol,
                    "it has become or ceased to be volatile or transient",
                );
            }
            if before.constant != own.constant {
                findings.notes.insert(format!("the constant {symbol} changes in the code of this jar; reflection and other jars keep the old value"));
            }
            return;
        }
        None if own.access & ENUM != 0 => "an enum can't get another constant",
        None if is_named() => "the field is new, and the class looks it up by its name",
        None if own.access & (STATIC | SYNTHETIC) == SYNTHETIC => "live objects have not captured this value",
        None => return,
    };
    findings.refuse(TypeLayoutChanged, Some(new), &symbol, refusal, RESTART);
}

fn method(versions: &Versions<'_>, old: &Class, new: &Class, own: &Method, findings: &mut Findings<'_>) {
    let before = old.method(&own.name, &own.descriptor);
    if before == Some(own) {
        return;
    }
    let symbol = names::member(&new.name, &own.name);
    annotations(new, &symbol, before.map_or(&[], |before| &before.annotations), &own.annotations, findings);
    let is_virtual = own.access & (STATIC | PRIVATE) == 0 && own.name != CONSTRUCTOR;
    let refusal = match before {
        Some(before) if (before.access ^ own.access) & (STATIC | NATIVE) != 0 => "its modifiers have changed",
        Some(before) if before.access & !own.access & SYNCHRONIZED != 0 => {
            return findings.refuse_or_leave(VtableChanged, Some(new), &symbol, "it would stay synchronized");
        }
        Some(before)
            if is_virtual
                && before.access & (PRIVATE | FINAL) & !own.access != 0
                && is_overridden(versions, new, before) =>
        {
            "it could not be overridden, and now is"
        }
        None if own.access & NATIVE != 0 => "it is new and native",
        None if BY_REFLECTION.contains(&own.name.as_str()) => "it is new, and serialization won't find it",
        _ => return,
    };
    findings.refuse(VtableChanged, Some(new), &symbol, refusal, RESTART);
}

/// A final method can forward calls to the overrides in old classes, but the JVM rejects an added class that overrides it.
fn is_overridden(versions: &Versions<'_>, class: &Class, method: &Method) -> bool {
    let mut others =
        versions.new.values().filter(|other| other.method(&method.name, &method.descriptor).is_some());
    others.any(|other| {
        (method.access & PRIVATE != 0 || !versions.old.contains_key(&other.name))
            && versions.supertypes(&versions.new, &other.name).contains(&class.name)
    })
}

/// New code may use only what the other jars of the process have.
fn outside(versions: &Versions<'_>, findings: &mut Findings<'_>) {
    let all = || versions.old.values().flat_map(|class| names::uses_in(class)).map(|(_, used)| used);
    let known = LazyCell::new(|| all().collect::<BTreeSet<_>>());
    for class in versions.changed_classes() {
        let before: BTreeSet<_> =
            versions.old.get(&class.name).into_iter().flat_map(|old| names::uses_in(old)).collect();
        for (_, used) in names::uses_in(class).filter(|used| !before.contains(used)) {
            let symbol = names::member(&used.owner, &used.name);
            // Calls of method handles have the types of their arguments.
            match versions.resolve(used) {
                Found::In(..) => {}
                _ if used.owner.starts_with("java/lang/invoke/") => {}
                Found::Unknown(name) if name.starts_with("java/") => {}
                _ if known.contains(used) => {}
                Found::Unknown(name) => findings.lack(class, &names::class(&class.name), &name),
                Found::Nowhere => {
                    let message = format!("it uses {symbol}, which the program doesn't have");
                    findings.refuse(
                        UnresolvedReference,
                        Some(class),
                        &names::class(&class.name),
                        &message,
                        RESTART,
                    );
                }
            }
        }
    }
}
