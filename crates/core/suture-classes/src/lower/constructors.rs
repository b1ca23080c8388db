//! Carries an added constructor inside an old one, since only a constructor may finish an object.
//!
//! The caller leaves the arguments with its thread, and calls the old one with zeros. That finds them, and runs the added code.

use std::cmp::Reverse;

use suture_classfile::access::visibility;
use suture_classfile::descriptor::{opcode_offset, parameter_slots, split};
use suture_classfile::opcode::{GETSTATIC, IFNONNULL, INVOKEVIRTUAL, ISTORE};
use suture_classfile::{Class, Code, Error, Frame, Instruction, Member, Method, Value};

use super::bridges::parameters;
use super::references::Site;
use crate::fields::zero;
use crate::names::{self, CONSTRUCTOR};

pub(super) const PENDING: &str = "java/lang/ThreadLocal";

/// The added constructors, each with the name of the companion's field for its arguments.
pub(super) fn added<'c>(old: &'c Class, new: &'c Class) -> impl Iterator<Item = (&'c Method, String)> {
    let added = new
        .methods
        .iter()
        .filter(|own| own.name == CONSTRUCTOR && old.method(CONSTRUCTOR, &own.descriptor).is_none());
    added.enumerate().map(|(index, own)| (own, format!("arguments${index}")))
}

fn stand_in(old: &Class) -> Option<&Method> {
    let constructors = old.methods.iter().filter(|own| own.name == CONSTRUCTOR);
    constructors.min_by_key(|own| (Reverse(visibility(own.access)), parameter_slots(&own.descriptor)))
}

/// What comes before a call of a constructor, the one to call, and for one of the jar its class and the flags that the caller expects.
pub(super) type Call = (Vec<Instruction>, Member, Option<(String, u16)>);

pub(super) fn call(site: &mut Site<'_>, member: &Member) -> Result<Call, Error> {
    let versions = site.plan.versions;
    let (old, new) = (versions.old.get(&member.owner), versions.new.get(&member.owner));
    let declared =
        new.and_then(|new| Some((new.name.clone(), new.access_of(CONSTRUCTOR, &member.descriptor)?)));
    let added = old
        .zip(new)
        .and_then(|(old, new)| added(old, new).find(|(own, _)| own.descriptor == member.descriptor));
    let Some((_, field)) = added else { return Ok((Vec::new(), member.clone(), declared)) };
    let stand_in = old
        .and_then(|old| stand_in(old))
        .ok_or(Error("it calls a new constructor of a class that had none"))?;
    let give = site.bridges.call(
        ("give", &member.descriptor),
        "give",
        &[&site.plan.companion(&member.owner), &field],
        &[],
    );
    let before = [give].into_iter().chain(split(&stand_in.descriptor).0.into_iter().map(zero)).collect();
    Ok((before, Member { descriptor: stand_in.descriptor.clone(), ..member.clone() }, declared))
}

/// The code of a method, with that of the added constructors if it stands in for them.
pub(super) fn with_added(
    site: &mut Site<'_>,
    old: &Class,
    method: &Method,
    mut code: Code,
) -> Result<Code, Error> {
    if method.name != CONSTRUCTOR || stand_in(old) != Some(method) {
        return Ok(code);
    }
    let companion = site.plan.companion(&old.name);
    for (added, field) in added(old, site.class) {
        let on_pending = |name, descriptor| {
            let pending =
                Instruction::Member(GETSTATIC, names::of_class(&companion, &field, &format!("L{PENDING};")));
            [pending, Instruction::Member(INVOKEVIRTUAL, names::of_class(PENDING, name, descriptor))]
        };
        let mut test = on_pending("get", "()Ljava/lang/Object;").to_vec();
        let start = test.len() + 1 + code.instructions.len();
        test.push(Instruction::Jump(IFNONNULL, start));
        let mut take = Vec::new();
        for (index, (own, slot)) in (0..).zip(parameters(&added.descriptor, 1)) {
            take.push(site.bridges.call(
                ("take", &format!("(){own}")),
                "take",
                &[&companion, &field],
                &[Value::Int(index)],
            ));
            take.push(Instruction::Local(ISTORE + opcode_offset(own), slot));
        }
        take.extend(on_pending("remove", "()V"));
        let mut whole = Code::straight(test, 2, 0);
        whole.append(code);
        whole.frames.insert(start, Frame::at_entry(Some(&old.name), CONSTRUCTOR, "()V"));
        whole.append(Code::straight(take, 0, 0));
        whole.append(site.lower(added.code.as_ref().ok_or(Error("a constructor has no code"))?)?);
        code = whole;
    }
    Ok(code)
}
