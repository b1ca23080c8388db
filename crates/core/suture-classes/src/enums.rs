//! Keeps the old version of an enum from which a fix only removes constants, and evens out how compilers list those.

use suture_classfile::access::{ENUM, FINAL, PUBLIC, SYNTHETIC};
use suture_classfile::{Class, Error, Instruction, Value, shown};
use suture_delta::jvm::Fact;

use crate::findings::Findings;
use crate::names::{self, CONSTRUCTOR, INITIALISER};
use crate::versions::Classes;

/// Since Java 15, the compiler lists the constants in this method rather than in the initialiser.
pub(crate) const LIST: &str = "$values";

/// An enum as earlier compilers make it, without that method.
pub(crate) fn with_inline_list(class: Class) -> Result<Class, Error> {
    let find = |name: &str| {
        let at = class.methods.iter().position(|own| own.name == name)?;
        Some((at, class.methods[at].code.clone()?))
    };
    let (Some((list_at, mut list)), Some((start_at, mut start))) = (find(LIST), find(INITIALISER)) else {
        return Ok(class);
    };
    // That is its return.
    list.instructions.pop();
    let inlined = |own: &Instruction| match own {
        Instruction::Member(_, used) if used.name == LIST && used.owner == class.name => {
            list.instructions.clone()
        }
        _ => vec![own.clone()],
    };
    start.replace(start.instructions.iter().map(inlined).collect());
    start.stack_slots = start.stack_slots.max(list.stack_slots);
    let mut file = class.file;
    file.methods[start_at].set_code(&mut file.pool, &start)?;
    file.methods.remove(list_at);
    Class::of(file)
}

/// New code doesn't expect a removed constant, so the JVM must not have used the enum yet.
pub(crate) fn keep_constants(old: &Classes, new: &mut Classes, findings: &mut Findings<'_>) {
    for (name, before) in old {
        if new.get(name).is_some_and(|after| only_loses_constants(new, before, after)) {
            let why = "has set up an enum that loses a constant, which live objects may hold";
            findings.refuse_if(vec![Fact::Initialised(shown(name))], &names::member(name, INITIALISER), why);
            new.insert(name.clone(), before.clone());
        }
    }
}

/// Whether a plain enum loses constants, and no code can get them by their names or numbers.
fn only_loses_constants(classes: &Classes, old: &Class, new: &Class) -> bool {
    let is_plain = |class: &Class| {
        class.file.access & (ENUM | FINAL | PUBLIC) == ENUM | FINAL
            && class.fields.iter().all(|field| field.access & (ENUM | SYNTHETIC) != 0)
            && names::uses_in(class).all(|(_, used)| {
                used.owner == class.name || used.owner == "java/lang/Enum" || used.name == "clone"
            })
            && class
                .methods
                .iter()
                .all(|method| ["values", LIST, "valueOf", CONSTRUCTOR, INITIALISER].contains(&&*method.name))
    };
    let lists = |instruction: &Instruction| match instruction {
        Instruction::Member(_, used) => {
            used.owner == new.name
                && ["values", "valueOf", "compareTo", "getDeclaringClass"].contains(&&*used.name)
        }
        Instruction::Load(Value::Class(name)) => *name == new.name,
        _ => false,
    };
    // A switch uses the number only in a table, which a synthetic class builds from the loaded enum.
    let table = format!("$SwitchMap${}", new.name.replace('/', "$"));
    let users = classes.values().filter(|user| user.name != new.name && user.file.access & SYNTHETIC == 0);
    let mut codes = users.flat_map(|user| &user.methods).flat_map(|method| &method.code);
    is_plain(old)
        && is_plain(new)
        && new.fields.iter().all(|field| old.field(&field.name, &field.descriptor).is_some())
        && new.interfaces == old.interfaces
        && new.fields.len() < old.fields.len()
        && !codes.any(|code| {
            let switches = names::uses(code).iter().filter(|(_, used)| used.name == table).count();
            code.instructions.iter().any(lists)
                || names::uses(code)
                    .iter()
                    .filter(|(_, used)| used.owner == new.name && used.name == "ordinal")
                    .count()
                    > switches
        })
}
