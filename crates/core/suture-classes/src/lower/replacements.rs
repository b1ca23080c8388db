//! Lets patched code read the replacement of a cache. A table has one for each cache object that the old code uses.

use suture_classfile::access::{FINAL, PUBLIC, STATIC, SYNTHETIC};
use suture_classfile::opcode::{
    ACONST_NULL, DUP, INVOKESPECIAL, IRETURN, NEW, POP, PUTSTATIC, RETURN, SIPUSH,
};
use suture_classfile::{ClassFile, Code, Entry, Error, Instruction, Member};

use super::plan::Plan;
use super::references::Site;
use crate::caches::Hook;
use crate::names::{self, CONSTRUCTOR, INITIALISER, OBJECT};
use crate::versions::Found;

const TABLE: &str = "table";
const JAVA_5: u16 = 49;

fn class_of(plan: &Plan<'_>, hook: &Hook) -> String {
    format!("{}$Caches", plan.companion(&hook.caches[0].owner))
}

/// What follows the read of a field. A constructor only passes a cache on, and the old code must get the old one.
pub(super) fn after_read(site: &mut Site<'_>, member: &Member) -> Vec<Instruction> {
    let plan = site.plan;
    if plan.hooks.is_empty() || site.method.starts_with('<') {
        return Vec::new();
    }
    let Found::In(class, _) = plan.versions.resolve(member) else { return Vec::new() };
    for hook in &plan.hooks {
        if hook.is_shortcut(&class.name, &member.name, &site.method) {
            return vec![Instruction::Plain(POP), Instruction::Plain(ACONST_NULL)];
        }
        if let Some(index) = hook.cache(&class.name, &member.name) {
            let (name, descriptor) = (format!("cache{index}"), format!("(L{OBJECT};){}", member.descriptor));
            return vec![site.bridges.call(
                (&name, &descriptor),
                "get",
                &[&class_of(plan, hook), TABLE, OBJECT],
                &[],
            )];
        }
    }
    Vec::new()
}

/// The class with the table, and with the methods that make the replacements.
pub(super) fn of(plan: &Plan<'_>, hook: &Hook) -> Result<ClassFile, Error> {
    let name = class_of(plan, hook);
    let mut file = ClassFile::new(JAVA_5, PUBLIC | FINAL | SYNTHETIC, &name, None);
    let table = names::of_class(&name, TABLE, "Ljava/util/Map;");
    file.fields.push(Entry::new(&mut file.pool, PUBLIC | STATIC | FINAL, TABLE, &table.descriptor));
    let mut add = |access, name: &str, descriptor: &str, instructions: Vec<Instruction>| {
        let mut entry = Entry::new(&mut file.pool, access, name, descriptor);
        let slots = instructions.len() as u16;
        entry.set_code(&mut file.pool, &Code::straight(instructions, slots, 1))?;
        file.methods.push(entry);
        Ok(())
    };
    let mut start = construction("java/util/concurrent/ConcurrentHashMap", &[]);
    start.extend([Instruction::Member(PUTSTATIC, table), Instruction::Plain(RETURN)]);
    add(STATIC, INITIALISER, "()V", start)?;
    for (index, cache) in hook.caches.iter().enumerate() {
        let mut code = construction(&cache.replacement, cache.arguments);
        code.push(Instruction::Plain(
            IRETURN + suture_classfile::descriptor::opcode_offset(&cache.descriptor),
        ));
        add(
            PUBLIC | STATIC,
            &format!("cache{index}$initial"),
            &format!("(L{OBJECT};){}", cache.descriptor),
            code,
        )?;
    }
    Ok(file)
}

fn construction(class: &str, arguments: &[i16]) -> Vec<Instruction> {
    let constructor = names::of_class(class, CONSTRUCTOR, &format!("({})V", "I".repeat(arguments.len())));
    let mut all = vec![Instruction::Type(NEW, class.to_owned()), Instruction::Plain(DUP)];
    all.extend(arguments.iter().map(|own| Instruction::Number(SIPUSH, *own)));
    all.push(Instruction::Member(INVOKESPECIAL, constructor));
    all
}
