//! Refuses the changes of a class that no rewriting can carry into a running JVM.

use std::collections::BTreeSet;

use suture_classfile::access::{
    ABSTRACT, ENUM, FINAL, INTERFACE, NATIVE, PRIVATE, PUBLIC, STATIC, SYNCHRONIZED, SYNTHETIC, TRANSIENT,
    VOLATILE,
};
use suture_classfile::opcode::{ACONST_NULL, ALOAD, BIPUSH, PUTFIELD, SIPUSH};
use suture_classfile::{Class, Field, Instruction, Method, Value};
use suture_delta::RefusalCode::{InitChanged, TypeLayoutChanged, UnresolvedReference, VtableChanged};

use crate::findings::{Findings, RESTART};
use crate::names::{self, CONSTRUCTOR, INITIALISER};
use crate::versions::{Found, Versions};

/// Serialization looks these up by name.
const BY_REFLECTION: [&str; 5] =
    ["readObject", "writeObject", "readObjectNoData", "readResolve", "writeReplace"];

pub(crate) fn check(versions: &Versions<'_>, findings: &mut Findings<'_>) {
    for (old, new) in versions.old.values().filter_map(|old| Some((old, versions.new.get(&old.name)?))) {
        let name = names::class(&old.name);
        if (old.file.access ^ new.file.access) & INTERFACE != 0
            || !old.file.access & new.file.access & PUBLIC != 0
            || old.file.access & !new.file.access & (FINAL | ABSTRACT) != 0
        {
            findings.refuse(TypeLayoutChanged, Some(new), &name, "its modifiers have changed", RESTART);
        }
        annotations(new, &name, &old.annotations, &new.annotations, findings);
        new.fields.iter().for_each(|own| field(old, new, own, findings));
        new.methods
            .iter()
            .filter(|own| own.name != INITIALISER)
            .for_each(|own| method(versions, old, new, own, findings));
        if old.method(INITIALISER, "()V") != new.method(INITIALISER, "()V")
            && crate::initialiser::added_statements(old, new).is_none()
        {
            let message = "it does something else than before, and it has run already";
            findings.refuse_or_leave(InitChanged, Some(new), &names::member(&old.name, INITIALISER), message);
        }
    }
    supertypes(versions, findings);
    outside(versions, findings);
}

fn annotations(class: &Class, symbol: &str, old: &[String], new: &[String], findings: &mut Findings<'_>) {
    // These have no effect at run time.
    let matters = |own: &&String| {
        !own.starts_with("Ljava/lang/")
            && !own.starts_with("Ljavax/annotation/N")
            && !own.starts_with("Lorg/jspecify/")
    };
    if !old.iter().filter(matters).eq(new.iter().filter(matters)) {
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
        None if own.access & STATIC != 0 => return,
        None if own.access & SYNTHETIC != 0 => "live objects have not captured this value",
        None => return instance_field(new, own, findings),
    };
    findings.refuse(TypeLayoutChanged, Some(new), &symbol, refusal, RESTART);
}

fn instance_field(new: &Class, own: &Field, findings: &mut Findings<'_>) {
    let (class, symbol) = (names::class(&new.name), names::member(&new.name, &own.name));
    if initial_value(new, own).is_some() {
        findings.notes.insert(format!(
            "{symbol} is new, and begins in live objects with the constant that each constructor gives it"
        ));
    } else if let Some(reason) = findings.options.compatible_types.get(&class) {
        findings.notes.insert(format!(
            "{symbol} is new, and begins in live objects with zero or null; the author says: {reason}"
        ));
    } else {
        let help = format!(
            "if zero or null is right for them, say --type '{class}=compatible: REASON'; or else {RESTART}"
        );
        findings.refuse(
            TypeLayoutChanged,
            Some(new),
            &symbol,
            "the field is new, and has no value in live objects",
            &help,
        );
    }
}

/// The constant that all constructors give to a field. The list is empty for `null`.
pub(crate) fn initial_value(class: &Class, field: &Field) -> Option<Vec<Value>> {
    let mut values = BTreeSet::new();
    for code in class.methods.iter().filter(|own| own.name == CONSTRUCTOR).flat_map(|own| &own.code) {
        let is_write = |own: &Instruction| matches!(own, Instruction::Member(PUTFIELD, used) if used.owner == class.name && used.name == field.name);
        let writes: Vec<_> = code
            .instructions
            .iter()
            .enumerate()
            .filter(|(_, own)| is_write(own))
            .map(|(place, _)| place)
            .collect();
        let delegates =
            names::uses(code).iter().any(|(_, used)| used.name == CONSTRUCTOR && used.owner == class.name);
        match writes[..] {
            [] if delegates => {}
            [place @ (2..)]
                if code.instructions[place - 2] == Instruction::Local(ALOAD, 0)
                    && !is_skipped(&code.instructions[..place], place) =>
            {
                values.insert(constant(&code.instructions[place - 1])?);
            }
            _ => return None,
        }
    }
    values.pop_first().filter(|_| values.is_empty())
}

/// Whether one of the instructions before `place` can jump past the start of its statement.
fn is_skipped(before: &[Instruction], place: usize) -> bool {
    before.iter().any(|own| own.clone().targets().iter().any(|target| **target > place - 2))
}

fn constant(instruction: &Instruction) -> Option<Vec<Value>> {
    Some(vec![match *instruction {
        Instruction::Plain(ACONST_NULL) => return Some(Vec::new()),
        Instruction::Plain(opcode @ 2..=8) => Value::Int(i32::from(opcode) - 3),
        Instruction::Plain(opcode @ 9..=10) => Value::Long(i64::from(opcode - 9)),
        Instruction::Plain(opcode @ 11..=13) => Value::Float(f32::from(opcode - 11).to_bits()),
        Instruction::Plain(opcode @ 14..=15) => Value::Double(f64::from(opcode - 14).to_bits()),
        Instruction::Number(BIPUSH | SIPUSH, number) => Value::Int(number.into()),
        Instruction::Load(ref value) if !matches!(value, Value::Dynamic(_)) => value.clone(),
        _ => return None,
    }])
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
        Some(before) if (before.access ^ own.access) & (STATIC | SYNCHRONIZED | NATIVE) != 0 => {
            "its modifiers have changed"
        }
        Some(before) if before.access & !own.access & ABSTRACT != 0 => "it was abstract",
        Some(before)
            if is_virtual
                && before.access & (PRIVATE | FINAL) & !own.access != 0
                && is_overridden(versions, new, own) =>
        {
            "it could not be overridden, and now is"
        }
        None if own.access & NATIVE != 0 => "it is new and native",
        None if BY_REFLECTION.contains(&own.name.as_str()) => "it is new, and serialization won't find it",
        None if is_virtual => return added_virtual(versions, new, own, findings),
        _ => return,
    };
    findings.refuse(VtableChanged, Some(new), &symbol, refusal, RESTART);
}

fn is_overridden(versions: &Versions<'_>, class: &Class, method: &Method) -> bool {
    let mut others =
        versions.new.values().filter(|other| other.method(&method.name, &method.descriptor).is_some());
    others.any(|other| versions.supertypes(&versions.new, &other.name).contains(&class.name))
}

/// Calls that the fix doesn't touch would miss a new override.
fn added_virtual(versions: &Versions<'_>, new: &Class, own: &Method, findings: &mut Findings<'_>) {
    let symbol = names::member(&new.name, &own.name);
    for (name, class) in versions.lineage(&versions.old, &new.name).into_iter().skip(1) {
        match class.map(|class| class.access_of(&own.name, &own.descriptor)) {
            None => findings.lack(new, &symbol, &name),
            Some(Some(access)) if access & (PRIVATE | STATIC) == 0 => {
                let message = format!("it newly overrides a method of {}", names::class(&name));
                return findings.refuse(VtableChanged, Some(new), &symbol, &message, RESTART);
            }
            Some(_) => {}
        }
    }
}

/// New code may use only what the other jars of the process have.
fn outside(versions: &Versions<'_>, findings: &mut Findings<'_>) {
    let known: BTreeSet<_> =
        versions.old.values().flat_map(|class| names::uses_in(class)).map(|(_, used)| used).collect();
    for class in versions.new.values() {
        for (_, used) in names::uses_in(class).filter(|(_, used)| !known.contains(used)) {
            let symbol = names::member(&used.owner, &used.name);
            // Calls of method handles have the types of their arguments.
            match versions.resolve(used) {
                Found::In(..) => {}
                _ if used.owner.starts_with("java/lang/invoke/") => {}
                Found::Unknown(name) if name.starts_with("java/") => {}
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
