//! Finds the value with which each added instance field begins in live objects.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::access::{FINAL, STATIC, SYNTHETIC};
use suture_classfile::descriptor::{opcode_offset, slots};
use suture_classfile::opcode::{
    ACONST_NULL, ALOAD, ANEWARRAY, DCONST_0, DUP, FCONST_0, GETSTATIC, ICONST_0, INVOKESPECIAL, INVOKESTATIC,
    INVOKEVIRTUAL, LCONST_0, NEW, PUTFIELD,
};
use suture_classfile::{Class, Code, Field, Instruction, Member, Value, encoded};
use suture_delta::RefusalCode::{TypeLayoutChanged, UnrelatedBuilds};

use crate::findings::{Findings, RESTART};
use crate::initialiser::effect;
use crate::names::{self, CONSTRUCTOR};
use crate::versions::{Found, Versions};

/// How a field begins.
pub(crate) struct Start {
    /// They leave its value on the stack. The object is in slot 0.
    pub(crate) instructions: Vec<Instruction>,
    /// Whether new objects must be told apart from live ones, because they begin with zero.
    pub(crate) is_for_live_only: bool,
    /// Whether the author has said that it is right for live objects.
    pub(crate) is_stated: bool,
}

/// By class and name.
pub(crate) type Starts = BTreeMap<(String, String), Start>;

pub(crate) fn starts(versions: &Versions<'_>, findings: &mut Findings<'_>) -> Starts {
    let (options, mut starts, mut used) = (findings.options, Starts::new(), BTreeSet::new());
    for (old, new) in versions.pairs() {
        let is_added = |own: &&Field| {
            own.access & (STATIC | SYNTHETIC) == 0 && old.field(&own.name, &own.descriptor).is_none()
        };
        for field in new.fields.iter().filter(is_added) {
            let (symbol, nothing) = (names::member(&new.name, &field.name), vec![zero(&field.descriptor)]);
            let given =
                options.values.iter().find(|(name, _)| names::is_member(name, &new.name, &field.name));
            used.extend(given.map(|(name, _)| name));
            let found = match (given, options.compatible_types.get(&names::class(&new.name))) {
                (Some((_, value)), _) => stated(versions, new, field, value)
                    .map(|own| Some((own, format!("{value}, as the author says"))))
                    .ok_or_else(|| {
                        format!(
                            "`{}` is no value of its type, and no static field or method with that type",
                            value.escape_debug()
                        )
                    }),
                (None, reason) => Ok(from_constructors(versions, new, field)
                    .map(|own| (own, "what each constructor gives it".to_owned()))
                    .or_else(|| {
                        reason.map(|reason| {
                            (nothing.clone(), format!("zero or null; the author says: {reason}"))
                        })
                    })),
            };
            match found {
                Ok(Some((instructions, words))) => {
                    findings
                        .notes
                        .insert(format!("{symbol} is new, and begins in live objects with {words}"));
                    let is_for_live_only = given.is_some() && instructions != nothing;
                    let is_stated =
                        given.is_some() || options.compatible_types.contains_key(&names::class(&new.name));
                    starts.insert(
                        (new.name.clone(), field.name.clone()),
                        Start { instructions, is_for_live_only, is_stated },
                    );
                }
                // A class that is in use may get another object at any moment before the switch.
                Ok(None) => {
                    let why = "is new, and has no value in live objects; --value can state one";
                    findings.refuse_unless_unused(&new.name, &symbol, why);
                    let start = Start { instructions: nothing, is_for_live_only: false, is_stated: false };
                    starts.insert((new.name.clone(), field.name.clone()), start);
                }
                Err(message) => {
                    let help = format!(
                        "say what is right for them, with --value '{symbol}=VALUE'; or else {RESTART}"
                    );
                    findings.refuse(TypeLayoutChanged, Some(new), &symbol, &message, &help);
                }
            }
        }
    }
    for name in options.values.keys().filter(|name| !used.contains(name)) {
        findings.refuse(
            UnrelatedBuilds,
            None,
            name,
            "the fix adds no such instance field",
            "correct the name, or leave this --value out",
        );
    }
    starts
}

/// The instruction that gives the zero of a type.
pub(crate) fn zero(descriptor: &str) -> Instruction {
    let of_numbers = [ICONST_0, LCONST_0, FCONST_0, DCONST_0];
    Instruction::Plain(of_numbers.get(usize::from(opcode_offset(descriptor))).copied().unwrap_or(ACONST_NULL))
}

fn stated(versions: &Versions<'_>, class: &Class, field: &Field, value: &str) -> Option<Vec<Instruction>> {
    let of = field.descriptor.as_str();
    if matches!((of, value), ("Z", "false") | ("B" | "C" | "S" | "I" | "J" | "F" | "D", "0"))
        || value == "null" && of.len() > 1
    {
        return Some(vec![zero(of)]);
    }
    let number = value.replace('_', "");
    let literal = match of {
        "Z" => (value == "true").then_some(Value::Int(1)),
        "B" => number.parse::<i8>().ok().map(|own| Value::Int(own.into())),
        "C" => number.parse::<u16>().ok().map(|own| Value::Int(own.into())),
        "S" => number.parse::<i16>().ok().map(|own| Value::Int(own.into())),
        "I" => number.parse().ok().map(Value::Int),
        "J" => number.trim_end_matches('L').parse().ok().map(Value::Long),
        "F" => number.parse::<f32>().ok().map(|own| Value::Float(own.to_bits())),
        "D" => number.parse::<f64>().ok().map(|own| Value::Double(own.to_bits())),
        "Ljava/lang/String;" => value
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'))
            .map(|text| Value::Text(encoded(text))),
        _ => None,
    };
    literal
        .map(|own| vec![Instruction::Load(own)])
        .or_else(|| named(versions, class, of, value.trim_end_matches("()")))
}

/// A static field, a method of the object, or a static method that takes the object or nothing.
fn named(versions: &Versions<'_>, class: &Class, of: &str, given: &str) -> Option<Vec<Instruction>> {
    let name = encoded(given.rsplit('.').next()?);
    let others =
        versions.new.values().filter(|own| given.contains('.') && names::is_member(given, &own.name, &name));
    let owner = match others.collect::<Vec<_>>()[..] {
        [owner] => owner,
        [] if !given.contains('.') => class,
        _ => return None,
    };
    let forms = [
        (of.to_owned(), GETSTATIC, false),
        (format!("(){of}"), INVOKESTATIC, false),
        (format!("(L{};){of}", class.name), INVOKESTATIC, true),
        (format!("(){of}"), INVOKEVIRTUAL, true),
    ];
    forms.into_iter().find_map(|(descriptor, opcode, takes_object)| {
        let is_static = owner.access_of(&name, &descriptor)? & STATIC != 0;
        let member = Member {
            is_of_interface: owner.is_interface(),
            ..names::of_class(&owner.name, &name, &descriptor)
        };
        let object = takes_object.then_some(Instruction::Local(ALOAD, 0));
        (is_static == (opcode != INVOKEVIRTUAL) && (is_static || owner.name == class.name))
            .then(|| object.into_iter().chain([Instruction::Member(opcode, member)]).collect())
    })
}

/// The expression that all constructors give to a field, if it depends on nothing that changes.
fn from_constructors(versions: &Versions<'_>, class: &Class, field: &Field) -> Option<Vec<Instruction>> {
    let mut expressions = BTreeSet::new();
    for code in class.methods.iter().filter(|own| own.name == CONSTRUCTOR).flat_map(|own| &own.code) {
        let is_write = |place: &usize| matches!(&code.instructions[*place], Instruction::Member(PUTFIELD, used) if used.owner == class.name && used.name == field.name);
        let calls = names::uses(code)
            .iter()
            .filter(|(_, used)| used.name == CONSTRUCTOR && used.owner == class.name)
            .count();
        let objects = code
            .instructions
            .iter()
            .filter(|own| matches!(own, Instruction::Type(NEW, made) if *made == class.name));
        match (0..code.instructions.len()).filter(is_write).collect::<Vec<_>>()[..] {
            [] if calls > objects.count() => {}
            [place] => drop(expressions.insert(expression(versions, code, place, &field.descriptor)?)),
            _ => return None,
        }
    }
    expressions.pop_first().filter(|_| expressions.is_empty()).map(<[_]>::to_vec)
}

/// What the statement `this.field = …` assigns, unless a jump or a return can skip it. `end` is the place of its write.
fn expression<'c>(
    versions: &Versions<'_>,
    code: &'c Code,
    end: usize,
    of: &str,
) -> Option<&'c [Instruction]> {
    let object = code.instructions[..end].iter().rposition(|own| !is_fixed(versions, own))?;
    let expression = &code.instructions[object + 1..end];
    let can_skip = |own: &Instruction| {
        *own == Instruction::Plain(suture_classfile::opcode::RETURN)
            || own.clone().targets().iter().any(|target| **target > object)
    };
    let is_whole = code.instructions[object] == Instruction::Local(ALOAD, 0)
        && expression.iter().map(effect).sum::<i32>() == i32::from(slots(of));
    (is_whole && !code.instructions[..object].iter().any(can_skip)).then_some(expression)
}

/// Whether an instruction gives the same at any time: constants, arithmetic, final fields, and empty collections and locks.
fn is_fixed(versions: &Versions<'_>, instruction: &Instruction) -> bool {
    let is_plain = |class: &str| {
        [names::OBJECT, "java/lang/StringBuilder"].contains(&class)
            || class.starts_with("java/util/")
                && ["List", "Map", "Set", "Queue", "Deque", "Lock"].iter().any(|end| class.ends_with(end))
            || class.starts_with("java/util/concurrent/atomic/")
    };
    match instruction {
        Instruction::Plain(ACONST_NULL..=15 | DUP | 96..=147)
        | Instruction::Number(..)
        | Instruction::Type(ANEWARRAY, _) => true,
        Instruction::Load(value) => !matches!(value, Value::Dynamic(_)),
        Instruction::Type(NEW, class) | Instruction::Member(INVOKESPECIAL, Member { owner: class, .. }) => {
            is_plain(class)
        }
        Instruction::Member(GETSTATIC, field) => {
            matches!(versions.resolve(field), Found::In(_, access) if access & FINAL != 0)
        }
        _ => false,
    }
}
