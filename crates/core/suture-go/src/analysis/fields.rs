//! Names the variable or field that a value is in, where the debug information gives the type of its pointer.

use rustc_hash::FxHashSet;
use suture_flow::{Action, Effect, Origin, Program as _};

use super::{Analysis, passing};
use crate::link_map::{Id, Kind};
use crate::names;

/// Only damaged debug information nests structs more deeply.
const NESTING_MAX: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Field<'p> {
    /// The innermost struct that has it.
    pub(crate) owner: &'p str,
    pub(super) name: &'p str,
    pub(crate) kind: &'p str,
}

/// A variable or a field that has a value, or has it in a map or a slice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder<'p> {
    Variable(Id),
    Field(Field<'p>),
}

/// Where a value comes from.
#[derive(Debug, Clone, Copy)]
pub(super) struct Source<'p> {
    /// `None` for a parameter or a result.
    pub(super) holder: Option<Holder<'p>>,
    /// The type of the holder, the parameter or the result.
    pub(super) kind: &'p str,
}

impl Holder<'_> {
    /// Whether a function uses the variable, or is in the package of the field.
    pub(super) fn is_near(self, analysis: &Analysis<'_, '_>, function: Id) -> bool {
        match self {
            Self::Variable(id) => analysis.program.users(id).contains(&function),
            Self::Field(field) => names::package(field.owner) == analysis.package(function),
        }
    }
}

impl<'p> Analysis<'p, '_> {
    pub(super) fn source(&self, function: Id, origin: Origin) -> Option<Source<'p>> {
        self.sources(function, origin).next()
    }

    /// Whether a value is loaded from a variable, or from an object that the variable leads to.
    pub(super) fn is_from(&self, function: Id, origin: Origin, variable: Id) -> bool {
        self.sources(function, origin).any(|source| source.holder == Some(Holder::Variable(variable)))
    }

    /// The source of a value, and then those of the pointers that it is loaded through.
    fn sources(&self, function: Id, origin: Origin) -> impl Iterator<Item = Source<'p>> {
        let body = self.body(function);
        let container = {
            let body = self.body(function);
            move |(origin, _): &Origin| {
                let (at, step) = ((*origin)?, &body.steps[(*origin)?]);
                let base = match step.action {
                    Action::Call => body.argument(at, Effect::Indexes),
                    _ => step.base().or(step.reads.first().copied()),
                };
                body.origins(at, base?).first().copied()
            }
        };
        let mut seen = FxHashSet::default();
        let chain = std::iter::successors(Some(origin), container).take_while(move |own| seen.insert(*own));
        chain.filter_map(move |(origin, place)| {
            let passed = |id, is_result| {
                let (_, kind) =
                    passing::typed(self.program, id, is_result).into_iter().find(|(own, _)| *own == place)?;
                Some(Source { holder: None, kind })
            };
            let Some(at) = origin else { return passed(function, false) };
            match body.target(at) {
                Some(id) if self.is_variable(id) => {
                    Some(Source { holder: Some(Holder::Variable(id)), kind: self.declared_type(id) })
                }
                Some(id) if !self.is_runtime(id) && body.is(at, Action::Call) => passed(id, true),
                Some(_) => None,
                None => self
                    .field(function, at)
                    .map(|field| Source { holder: Some(Holder::Field(field)), kind: field.kind }),
            }
        })
    }

    pub(crate) fn field(&self, function: Id, at: usize) -> Option<Field<'p>> {
        self.field_within(function, at, &mut FxHashSet::default())
    }

    fn field_within(&self, function: Id, at: usize, seen: &mut FxHashSet<usize>) -> Option<Field<'p>> {
        let body = seen.insert(at).then(|| self.body(function))?;
        let (base, mut offset) = body.steps[at].pointer?;
        let owner = body.origins(at, base).into_iter().find_map(|from| self.pointee(function, from, seen))?;
        let mut field = Field { owner, name: "", kind: owner };
        for _ in 0..NESTING_MAX {
            // All atomic numbers of one type would otherwise be the same field.
            let is_atomic =
                field.kind.starts_with("sync/atomic.Int") || field.kind.starts_with("sync/atomic.Uint");
            let is_declared = field.kind.contains('.') && !field.kind.starts_with(['[', '*']) && !is_atomic;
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
    fn pointee(&self, function: Id, (origin, place): Origin, seen: &mut FxHashSet<usize>) -> Option<&'p str> {
        let body = self.body(function);
        let passed = |id, is_result| {
            let mut all = passing::typed(self.program, id, is_result).into_iter();
            all.find(|(register, _)| *register == place)?.1.strip_prefix('*')
        };
        let Some(at) = origin else { return passed(function, false) };
        match (body.steps[at].action, body.target(at)) {
            (Action::Call, _) if body.does(at, Effect::Allocates) => {
                let mut symbols = body.operands(at).filter_map(|from| body.target(from));
                symbols
                    .find(|id| self.program.symbol(*id).kind == Kind::Type)
                    .map(|id| names::of_type(self.name(id)))
            }
            (Action::Call, Some(callee)) => passed(callee, true),
            (Action::Load, Some(variable)) => self.declared_type(variable).strip_prefix('*'),
            (Action::Load, None) => self.field_within(function, at, seen)?.kind.strip_prefix('*'),
            _ => None,
        }
    }
}
