//! Places the parameters and results of a function in registers and on the stack (`cmd/compile/abi-internal.md`).

use suture_flow::{PASSED, Place};

use crate::arch::{self, FLOATS};
use crate::link_map::Id;
use crate::program::Program;

/// The places of the parameters or the results of a function, each with the type that it is a part of.
///
/// Slots count from the stack pointer of the caller.
pub(super) fn typed<'p>(
    program: &'p Program<'_, '_>,
    function: Id,
    is_result: bool,
) -> Vec<(Place, &'p str)> {
    let symbol = program.symbol(function);
    let signature = program.facts.signature(symbol.address);
    let has_hidden_dictionary =
        symbol.name.contains("[go.shape.") && signature.iter().all(|parameter| parameter.name != ".dict");
    let (mut places, mut stack) = (Vec::new(), 0_u64);
    // Results follow the parameters on the stack, but begin with the first register again.
    for are_results in [false, true].into_iter().take(1 + usize::from(is_result)) {
        let (mut free, mut floats) = (&PASSED[..], FLOATS.map(Place::Register));
        let kinds = signature.iter().filter(|parameter| parameter.is_result == are_results);
        let dictionary = (has_hidden_dictionary && !are_results).then_some("uintptr");
        places.clear();
        for kind in dictionary.into_iter().chain(kinds.map(|parameter| parameter.kind)) {
            if let Some([integers, reals]) = program.facts.registers(kind)
                && let Some((taken, rest)) = free.split_at_checked(integers)
            {
                places.extend(
                    taken.iter().copied().chain(floats.by_ref().take(reals)).map(|place| (place, kind)),
                );
                free = rest;
            } else {
                let size = program.facts.size(kind).min(u32::MAX.into()).next_multiple_of(8);
                places.extend(arch::slots(stack, size).map(|place| (place, kind)));
                stack += size;
            }
        }
    }
    // The debug information of a function that is also inlined lacks its unnamed results.
    if is_result
        && signature.iter().all(|parameter| !parameter.is_result)
        && program.facts.is_inlined(symbol.address)
    {
        places.extend(PASSED[..2].iter().map(|place| (*place, "")));
    }
    places
}

/// The places of the parameters of a function, or of its results that are no errors.
pub(super) fn places(program: &Program<'_, '_>, function: Id, is_result: bool) -> Vec<Place> {
    let find = || {
        let all = typed(program, function, is_result).into_iter();
        all.filter(|(_, kind)| !is_result || *kind != "error").map(|(place, _)| place).collect()
    };
    program.passed.borrow_mut().entry((function, is_result)).or_insert_with(find).clone()
}
