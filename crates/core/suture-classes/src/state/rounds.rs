//! Finds results that a loop keeps in its own variables, such as the rights of its connection.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use suture_change::control::Iteration;
use suture_change::paths::reach;
use suture_classfile::opcode::{AASTORE, DSUB, GOTO, IADD, IASTORE, INVOKEVIRTUAL, NEWARRAY, PUTFIELD};
use suture_classfile::{Instruction, Member};

use super::effects::Trace;
use super::flow::{Flow, Sources, is_store, successors};
use super::idioms;

/// Whether a loop uses a changed result, from a variable that is older than the loop.
pub(super) fn keeps_result(trace: &Trace<'_, '_>) -> bool {
    let flow = trace.flow;
    flow.instructions.iter().enumerate().any(|(end, last)| {
        let Instruction::Jump(_, start) = *last else { return false };
        let derived = LazyCell::new(|| derived(trace, &(start..=end)));
        let is_older = |node: &usize| *node < start || *node >= flow.instructions.len();
        let is_kept = |place: usize| {
            let all: Vec<_> = (0..flow.operands[place].len()).map(|slot| flow.operand(place, slot)).collect();
            let is_added =
                adds(&flow.instructions[place]) && all.first().is_some_and(|to| to.iter().any(is_older));
            all.iter().any(|nodes| {
                (is_added || nodes.iter().any(is_older)) && nodes.iter().any(|node| derived.contains(node))
            })
        };
        start <= end
            && !trace.results.is_empty()
            && ((start..=end).any(is_kept) || decides_on_state(trace, &(start..=end), &derived))
    })
}

/// Whether a loop tests a changed result, and then sets a flag or a counter that a later request uses.
fn decides_on_state(trace: &Trace<'_, '_>, round: &RangeInclusive<usize>, derived: &BTreeSet<usize>) -> bool {
    let flow = trace.flow;
    let inside = |(at, step)| successors(at, step).into_iter().filter(|to| round.contains(to)).collect();
    let next: Vec<Vec<_>> = flow.instructions.iter().enumerate().map(inside).collect();
    let (iteration, mut chosen) = (Iteration::new(&next, *round.start(), *round.start()), BTreeSet::new());
    for place in round.clone() {
        let sources = || flow.operands[place].iter().flat_map(|sources| sources.iter());
        if sources().any(|node| chosen.contains(node)) || next[place].len() > 1 && derived.contains(&place) {
            chosen.insert(place);
            chosen.extend(iteration.controlled_by(place));
        }
    }
    chosen.into_iter().any(|place| match &flow.instructions[place] {
        Instruction::Increment(slot, _) => {
            is_live(flow, &next, *round.start(), *slot) && is_quota(trace, round, place)
        }
        store @ Instruction::Local(_, slot) => {
            is_store(store) && is_live(flow, &next, *round.start(), *slot) && is_quota(trace, round, place)
        }
        other => {
            (adds(other) || matches!(other, Instruction::Member(PUTFIELD, _)))
                && flow.operand(place, 0).iter().any(|node| !round.contains(node))
        }
    })
}

/// The nodes that depend on a changed result, and the objects of a round that a call or a store may fill with one.
fn derived(trace: &Trace<'_, '_>, round: &RangeInclusive<usize>) -> BTreeSet<usize> {
    let (flow, mut found) = (trace.flow, trace.results.iter().copied().collect::<BTreeSet<_>>());
    for place in 0..=*round.end() {
        let from = match flow.instructions[..=place] {
            // A comparison yields one of two constants.
            [.., Instruction::Jump(_, other), _, Instruction::Jump(GOTO, end), _]
                if (other, end) == (place, place + 1) =>
            {
                place - 3
            }
            _ => place,
        };
        let sources: Vec<_> =
            (0..flow.operands[from].len()).flat_map(|slot| flow.operand(from, slot)).collect();
        if sources.iter().any(|node| found.contains(node))
            && (!matches!(flow.instructions[place], Instruction::Plain(IADD..=DSUB))
                || is_quota(trace, round, place))
        {
            found.insert(place);
            found.extend(
                sources
                    .into_iter()
                    .filter(|node| round.contains(node) && is_object(&flow.instructions[*node])),
            );
        }
    }
    found
}

/// Whether any path from a place reads a variable before it assigns that.
fn is_live(flow: &Flow<'_>, next: &[Vec<usize>], start: usize, variable: u16) -> bool {
    let uses = |at: usize| matches!(flow.instructions[at], Instruction::Local(_, slot) if slot == variable);
    let all = reach([start], usize::MAX, |at| next[at].iter().copied().filter(move |_| !uses(at)));
    all.into_iter().any(|at| uses(at) && !is_store(&flow.instructions[at]))
}

/// Whether an instruction may make an object that can be changed.
fn is_object(instruction: &Instruction) -> bool {
    match instruction {
        Instruction::Member(INVOKEVIRTUAL.., Member { descriptor, .. }) => {
            descriptor.contains(")[") || descriptor.ends_with(';') && !descriptor.ends_with("/String;")
        }
        _ => matches!(
            instruction,
            Instruction::Type(..) | Instruction::Arrays(..) | Instruction::Number(NEWARRAY, _)
        ),
    }
}

/// A sum that the loop only adds to is a statistic, and one that a read gets as its offset is a position.
fn is_quota(trace: &Trace<'_, '_>, round: &RangeInclusive<usize>, sum: usize) -> bool {
    let (flow, mut sums, mut is_used) = (trace.flow, vec![sum], false);
    // The second pass finds the uses in the next round.
    for place in round.clone().chain(round.clone()) {
        let is_sum = |sources: &Sources| sources.iter().any(|node| sums.contains(node));
        if flow.operands[place].iter().any(is_sum) {
            match &flow.instructions[place] {
                Instruction::Plain(IADD..=DSUB) | Instruction::Increment(..) => sums.push(place),
                Instruction::Member(_, method)
                    if method.name.starts_with("read")
                        && method.descriptor.contains('[')
                        && matches!(&flow.operands[place][..], [.., offset, _] if is_sum(offset)) =>
                {
                    return false;
                }
                Instruction::Local(..) => {}
                _ => is_used = true,
            }
        }
    }
    is_used
}

fn adds(instruction: &Instruction) -> bool {
    match instruction {
        Instruction::Member(INVOKEVIRTUAL.., method) => idioms::adds_to_collection(method),
        _ => matches!(instruction, Instruction::Plain(IASTORE..=AASTORE)),
    }
}
