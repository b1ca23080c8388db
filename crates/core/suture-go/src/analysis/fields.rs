//! Names the field that a step loads or stores, where the debug information gives the type of its pointer.

use super::Analysis;
use super::body::{Origin, typed_registers};
use crate::arch::Action;
use crate::link_map::{Id, Kind};
use crate::names;

/// How many pointers, or how many nested structs, lie between a known type and a field.
const DEPTH_MAX: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Field<'p> {
    /// The innermost struct that has it.
    pub(crate) owner: &'p str,
    name: &'p str,
    kind: &'p str,
}

impl<'p> Analysis<'p, '_> {
    pub(crate) fn field(&self, function: Id, at: usize) -> Option<Field<'p>> {
        self.field_within(function, at, DEPTH_MAX)
    }

    fn field_within(&self, function: Id, at: usize, depth: usize) -> Option<Field<'p>> {
        let (body, depth) = (self.body(function), depth.checked_sub(1)?);
        let (base, mut offset) = body.steps[at].pointer?;
        let owner =
            body.origins(at, base).into_iter().find_map(|from| self.pointee(function, from, depth))?;
        let mut field = Field { owner, name: "", kind: owner };
        for _ in 0..DEPTH_MAX {
            let is_declared = field.kind.contains('.') && !field.kind.starts_with(['[', '*']);
            let layout = self.program.facts.layouts.get(field.kind).filter(|_| is_declared);
            let mut members = layout.into_iter().flat_map(|layout| &layout.members);
            let Some((name, start, kind)) =
                members.rfind(|(name, start, _)| !name.is_empty() && *start <= offset)
            else {
                break;
            };
            (field, offset) = (Field { owner: field.kind, name, kind }, offset - start);
        }
        Some(field)
    }

    /// The type of the object that a value points to.
    fn pointee(&self, function: Id, (origin, place): Origin, depth: usize) -> Option<&'p str> {
        let body = self.body(function);
        let passed = |id, is_result| {
            let mut all = typed_registers(self.program, id, is_result).into_iter();
            all.find(|(register, _)| *register == place)?.1.strip_prefix('*')
        };
        let Some(at) = origin else { return passed(function, false) };
        match (body.steps[at].action, body.target(at)) {
            (Action::Call, _) if body.allocates(at) => {
                let arguments = body.steps[at].reads.iter().flat_map(|place| body.origins(at, *place));
                let mut symbols = arguments.filter_map(|(from, _)| body.target(from?));
                Some(names::of_type(
                    self.name(symbols.find(|id| self.program.symbol(*id).kind == Kind::Type)?),
                ))
            }
            (Action::Call, Some(callee)) => passed(callee, true),
            (Action::Load, Some(variable)) => self.type_of(variable).strip_prefix('*'),
            (Action::Load, None) => self.field_within(function, at, depth)?.kind.strip_prefix('*'),
            _ => None,
        }
    }
}
