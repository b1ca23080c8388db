//! Finds the counts that a fix raises in one method and lowers in another. Work from before the patch would only lower them.

use std::collections::BTreeMap;

use suture_classfile::access::STATIC;
use suture_classfile::opcode::{
    DUP, DUP2_X2, GETFIELD, GETSTATIC, IADD, ICONST_1, ICONST_M1, INEG, INVOKEVIRTUAL, ISUB, LADD, LNEG,
    LSUB, PUTFIELD, PUTSTATIC,
};
use suture_classfile::{Instruction, shown};
use suture_delta::jvm::Fact;

use super::program::{Id, Program, Side, id};
use crate::findings::Findings;
use crate::names;

/// How many calls lead to a helper such as `retain`.
const HELPER_DEPTH: u8 = 2;

/// For each field, how many instructions lower it, and how many raise it.
type Steps<'p> = BTreeMap<Id<'p>, [i32; 2]>;

pub(super) fn check(program: &Program<'_>, findings: &mut Findings<'_>) {
    let mut halves = BTreeMap::<_, [Vec<_>; 2]>::new();
    for (old, new) in program.versions.changed_pairs() {
        for method in new.methods.iter().filter(|method| {
            old.method(&method.name, &method.descriptor).is_some_and(|before| before != *method)
        }) {
            let mut steps = Steps::new();
            for side in [Side::Old, Side::New] {
                count(program, side, id(new, method), HELPER_DEPTH, &mut steps);
            }
            for (field, [lowers, raises]) in steps {
                if (lowers > 0) != (raises > 0) {
                    halves.entry(field).or_default()[usize::from(raises > 0)].push(id(new, method));
                }
            }
        }
    }
    for (field @ [class, name, descriptor], [lowering, raising]) in halves {
        let Some((lowerer, raiser)) =
            lowering.first().zip(raising.first()).filter(|_| is_count(program, field))
        else {
            continue;
        };
        let why = format!(
            "is now raised by {} and lowered by {}, so work that spans a switch would leave it wrong",
            names::member(raiser[0], raiser[1]),
            names::member(lowerer[0], lowerer[1])
        );
        let is_static = program
            .versions
            .new
            .get(class)
            .and_then(|class| class.access_of(name, descriptor))
            .is_none_or(|access| access & STATIC != 0);
        let mut facts = vec![Fact::Initialised(shown(raiser[0]))];
        facts.extend(
            (!is_static && program.versions.old.contains_key(class)).then(|| Fact::Objects(shown(class))),
        );
        // The old code reads an old field too, so a revert would never be safe.
        facts.retain(|_| !program.is_kept(field));
        findings.refuse_if(facts, &names::member(class, name), &why);
    }
}

fn code<'p>(program: &Program<'p>, side: Side, method: Id<'p>) -> &'p [Instruction] {
    program
        .method(side, method)
        .and_then(|method| method.code.as_ref())
        .map_or(&[], |code| &code.instructions)
}

/// Whether these instructions end with an addition. `None` if they end with no subtraction either.
fn adds(before: &[Instruction]) -> Option<bool> {
    match before.iter().rfind(|step| !matches!(step, Instruction::Plain(DUP..=DUP2_X2)))? {
        Instruction::Plain(IADD | LADD) => Some(true),
        Instruction::Plain(ISUB | LSUB) => Some(false),
        _ => None,
    }
}

/// Adds the steps of the new side, or subtracts those of the old one.
fn count<'p>(program: &Program<'p>, side: Side, method: Id<'p>, depth: u8, steps: &mut Steps<'p>) {
    let code = code(program, side, method);
    for (place, instruction) in code.iter().enumerate() {
        let step = match instruction {
            Instruction::Member(PUTFIELD | PUTSTATIC, field) => adds(&code[..place]).zip(Some(field)),
            Instruction::Member(INVOKEVIRTUAL.., called)
                if called.owner.starts_with("java/util/concurrent/") =>
            {
                let name = called.name.to_lowercase();
                let is_negative =
                    matches!(code[..place].last(), Some(Instruction::Plain(ICONST_M1 | INEG | LNEG)));
                let words = [
                    ("increment", true),
                    ("acquire", true),
                    ("decrement", false),
                    ("release", false),
                    ("add", !is_negative),
                ];
                let receiver = code[..place].iter().rev().find_map(|load| match load {
                    Instruction::Member(GETFIELD | GETSTATIC, field)
                        if field.descriptor.contains(&called.owner) =>
                    {
                        Some(field)
                    }
                    _ => None,
                });
                words.iter().find(|(word, _)| name.contains(word)).map(|(_, raises)| *raises).zip(receiver)
            }
            Instruction::Member(INVOKEVIRTUAL.., called) if depth > 0 => {
                if let Some(helper) = program.declaration(side, called) {
                    count(program, side, helper, depth - 1, steps);
                }
                None
            }
            _ => None,
        };
        if let Some((raises, field)) = step
            && let Some(field) = program.declaration(side, field)
        {
            steps.entry(field).or_default()[usize::from(raises)] += if side == Side::New { 1 } else { -1 };
        }
    }
}

/// An old field that methods also set to other values than 1 is a position, such as that of a parser.
fn is_count<'p>(program: &Program<'p>, field: Id<'p>) -> bool {
    !program.is_kept(field) || program.users(field).into_iter().filter(|(user, _)| !user[1].starts_with('<')).all(|(user, _)| {
        let code = code(program, Side::New, user);
        code.iter().enumerate().all(|(place, instruction)| {
            !matches!(instruction, Instruction::Member(PUTFIELD | PUTSTATIC, set) if program.may_reach(set, field))
                || adds(&code[..place]).is_some()
                || matches!(code[..place].last(), Some(Instruction::Plain(ICONST_1)))
        })
    })
}
