//! Recognises a function that differs only in the `nop`s that align its loops.
//!
//! Those depend on its address, so a fix in an earlier function of its section changes them. It is still replaced,
//! because the offsets within it have moved.

use super::Same;
use crate::arch::{Flow, Instruction, Op};
use crate::fields::Field;
use crate::side::{EntityId, Side};

/// An instruction other than a `nop`.
#[derive(PartialEq)]
enum Step {
    /// A jump to the instruction with this number, in its short or its long form.
    Jump(Op, usize),
    /// Its bytes, with zeros for the fields.
    Other(Vec<u8>),
}

/// `None` if a table or another piece of code may lead into the function.
fn steps(side: &Side<'_, '_>, id: EntityId, fields: &[Field]) -> Option<Vec<Step>> {
    let (entity, mut bytes) = (side.entity(id), side.bytes(id)?.to_vec());
    let (start, end) = (entity.address, entity.address + entity.size);
    let unwinding = side.frames.as_ref().ok()?.identity(side.build, start, end).ok()?;
    (side.whole(id) == id && side.with_fragments(id).count() == 1 && unwinding.pointers.is_empty())
        .then_some(())?;
    for field in fields {
        bytes.get_mut(field.offset as usize..)?.get_mut(..field.len.into())?.fill(0);
    }
    let code: Vec<_> = side.instructions(id).filter(|one| one.op() != Op::Nothing).collect();
    let step = |one: &Instruction| match one.target().filter(|to| (start..end).contains(to)) {
        _ if one.flow() == Flow::IndirectJump || one.op() == Op::Invalid => None,
        Some(to) => {
            let at = code.partition_point(|other| other.end() <= to);
            (to <= code.get(at)?.start()).then(|| Step::Jump(one.op(), at))
        }
        None => Some(Step::Other(
            bytes.get((one.start() - start) as usize..(one.end() - start) as usize)?.to_vec(),
        )),
    };
    code.iter().map(step).collect()
}

impl Same<'_, '_, '_> {
    pub(super) fn differ_in_padding(&self, old: EntityId, new: EntityId) -> bool {
        let (x, y) = (self.old.code_fields(old), self.new.code_fields(new));
        x.len() == y.len()
            && steps(self.old, old, &x).is_some_and(|was| steps(self.new, new, &y) == Some(was))
            && x.iter().zip(&y).all(|(a, b)| (a.len, a.form) == (b.len, b.form) && self.same_field(a, b))
    }
}
