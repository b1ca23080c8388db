//! New variables of the form `var err = errors.New("…")`. Go 1.19 sets them in the package's initialiser.
//!
//! If the initialiser is otherwise the same, the delta gives them their values as data, as later compilers do.

use crate::arch::{self, NewErrorCode, Step};
use crate::changes::pairs::Pairs;
use crate::link_map::{Id, Kind, Reference};
use crate::names;
use crate::program::Program;

/// The symbols of the new build that give one such variable its value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewError {
    pub(crate) variable: Id,
    pub(crate) itab: Id,
    pub(crate) text: Id,
    pub(crate) len: u64,
}

/// An instruction, and what it refers to.
type Line<'p> = (Step, Option<&'p Reference>);

fn listing<'p>(program: &'p Program<'_, '_>, function: Id) -> Vec<Line<'p>> {
    let symbol = program.symbol(function);
    let line = |step: Step| {
        let reference = step.bytes.clone().find_map(|offset| symbol.reference_at(offset));
        (step, reference)
    };
    arch::steps(program.bytes(symbol)).into_iter().map(line).collect()
}

/// The errors that the initialiser `new` sets beside what `old` did. `None` if it differs in more.
pub(super) fn added(pairs: &Pairs<'_, '_>, old: Option<Id>, new: Id) -> Option<Vec<NewError>> {
    let all = listing(pairs.new, new);
    let (mut errors, mut rest, mut at) = (Vec::new(), Vec::new(), 0);
    while let Some(line) = all.get(at) {
        let error = new_error(pairs, new, &all[at..]);
        rest.extend(error.is_none().then_some(line.clone()));
        at += if error.is_some() { NewErrorCode::LEN } else { 1 };
        errors.extend(error);
    }
    let is_same = match old {
        Some(old) => is_same(pairs, &listing(pairs.old, old), &rest),
        None => rest.iter().all(|(step, reference)| {
            step.is_of_frame()
                && reference
                    .is_none_or(|own| pairs.new.symbol(own.target).name.starts_with("runtime.morestack"))
        }),
    };
    is_same.then_some(errors)
}

fn new_error(pairs: &Pairs<'_, '_>, function: Id, lines: &[Line<'_>]) -> Option<NewError> {
    let new = pairs.new;
    let lines = lines.get(..NewErrorCode::LEN)?;
    let code = NewErrorCode::find(new.bytes(new.symbol(function)), lines.iter().map(|(step, _)| step))?;
    let references: Vec<_> = lines.iter().filter_map(|(_, reference)| *reference).collect();
    let [kind, allocate, text, itab, first, _barrier, second, again, write] = references[..] else {
        return None;
    };
    let name = |reference: &Reference| new.symbol(reference.target).name;
    let variable = new.symbol(first.target);
    let is_it = names::of_type(name(kind)) == "errors.errorString"
        && [name(allocate), name(write)] == ["runtime.newobject", "runtime.gcWriteBarrier"]
        && name(itab).ends_with("itab.*errors.errorString,error")
        && [first, second, again].map(|own| (own.target, own.addend))
            == [0, 8, 8].map(|addend| (first.target, addend))
        && (variable.kind, variable.size, text.addend) == (Kind::Variable, 16, 0)
        && code.len <= new.symbol(text.target).size.into()
        && variable.references.is_empty()
        && pairs.old_of(first.target).is_none();
    is_it.then_some(NewError { variable: first.target, itab: itab.target, text: text.target, len: code.len })
}

fn is_same(pairs: &Pairs<'_, '_>, old: &[Line<'_>], new: &[Line<'_>]) -> bool {
    // A jump to what was cut out leads to what follows it.
    let goal = |lines: &[Line<'_>], (step, reference): &Line<'_>| {
        step.jump
            .filter(|_| reference.is_none())
            .map(|to| lines.partition_point(|(own, _)| own.bytes.start < to))
    };
    old.len() == new.len()
        && old.iter().zip(new).all(|(was, is)| {
            let targets = match (was.1, is.1) {
                (Some(was), Some(is)) => {
                    was.addend == is.addend
                        && (pairs.are_same(was.target, is.target, 0)
                            || pairs.old_of(is.target) == Some(was.target))
                }
                (was, is) => was == is,
            };
            was.0.does_as(&is.0) && goal(old, was) == goal(new, is) && targets
        })
}
