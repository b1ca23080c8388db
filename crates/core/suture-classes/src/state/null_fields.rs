//! Finds new code that relies on a field which only the new version of a constructor sets.

use std::collections::BTreeSet;

use suture_classfile::Instruction;
use suture_classfile::opcode::{
    ACONST_NULL, ARRAYLENGTH, GETFIELD, GETSTATIC, IALOAD, IFNONNULL, IFNULL, INVOKESTATIC, MONITORENTER,
    PUTFIELD, PUTSTATIC, SALOAD,
};

use super::effects::{Change, Trace};
use super::program::{Id, Program, Side};

/// Whether only the new version of a method stores something other than null in a field.
pub(super) fn is_first_set_by(program: &Program<'_>, field: Id<'_>, method: Id<'_>) -> bool {
    let sets = |side| {
        let code = program.method(side, method).and_then(|method| method.code.as_ref());
        code.into_iter().flat_map(|code| code.instructions.windows(2)).any(|pair| {
            matches!(&pair[1], Instruction::Member(PUTFIELD | PUTSTATIC, member) if program.declaration(side, member) == Some(field))
                && pair[0] != Instruction::Plain(ACONST_NULL)
        })
    };
    sets(Side::New) && !sets(Side::Old)
}

/// The fields whose objects changed instructions use, although the method never tests them for null.
pub(super) fn dereferenced<'p>(program: &Program<'p>, trace: &Trace<'_, 'p>) -> BTreeSet<Id<'p>> {
    let (flow, mut used, mut tested) = (trace.flow, BTreeSet::new(), BTreeSet::new());
    for (place, instruction) in flow.instructions.iter().enumerate() {
        let fields = match instruction {
            Instruction::Jump(IFNULL | IFNONNULL, _) => &mut tested,
            Instruction::Member(INVOKESTATIC, _) => continue,
            Instruction::Member(GETFIELD.., _)
            | Instruction::Plain(IALOAD..=SALOAD | ARRAYLENGTH | MONITORENTER)
                if trace.changes[place] != Change::None =>
            {
                &mut used
            }
            _ => continue,
        };
        fields.extend(flow.operand(place, 0).into_iter().filter_map(|node| {
            match flow.instructions.get(node)? {
                Instruction::Member(GETFIELD | GETSTATIC, field) => program.declaration(Side::New, field),
                _ => None,
            }
        }));
    }
    &used - &tested
}
