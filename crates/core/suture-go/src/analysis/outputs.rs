//! Describes the values that a function stores, passes and returns, in terms that two builds share.
//!
//! A value is described by the inputs that it is computed from. An added check changes no description.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};
use suture_flow::{Action, Body, Origin, PASSED, Place, Program as _};

use super::{Analysis, table_load};
use crate::link_map::{Id, Kind};
use crate::names;

/// Stands for any slot of a message in a [`Sink`], because frames differ between builds.
const IN_FRAME: Place = Place::Slot(0);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Input<'d> {
    Number(u64),
    Symbol(&'d str),
    Data(&'d [u8]),
    Parameter(usize),
    /// A field of a new object that gets a value.
    Field(u64),
    /// An address in the frame.
    Frame,
}

/// Where a value leaves the function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sink<'d> {
    Variable(&'d str),
    /// An offset from a pointer.
    Field(u64),
    Argument(&'d str, Place),
    /// An argument of a call through this offset in an itab or a closure.
    Indirect(u64, Place),
    Result(Place),
}

#[derive(Debug)]
pub(crate) struct Output<'d> {
    pub(crate) at: usize,
    /// Where an argument or a result is during that step.
    pub(super) place: Place,
    pub(crate) sink: Sink<'d>,
    pub(crate) inputs: BTreeSet<Input<'d>>,
    /// The functions whose addresses are part of the value.
    pub(crate) functions: Vec<Id>,
}

impl Output<'_> {
    pub(crate) fn has_parameter(&self) -> bool {
        self.inputs.iter().any(|input| matches!(input, Input::Parameter(_)))
    }

    pub(crate) fn is_constant(&self) -> bool {
        self.inputs.iter().all(|input| matches!(input, Input::Number(_) | Input::Data(_)))
    }

    pub(crate) fn is_among(&self, others: &[Self]) -> bool {
        others.iter().any(|other| other.sink == self.sink && other.inputs == self.inputs)
    }
}

/// Walks from values back to their inputs.
struct Slicer<'a, 'd> {
    analysis: &'a Analysis<'a, 'd>,
    body: &'a Body<'d>,
    /// The origins of the operands of each step, and the steps that fill the object that it returns.
    operands: FxHashMap<usize, Vec<Origin>>,
}

impl<'d> Analysis<'_, 'd> {
    pub(crate) fn outputs(&self, function: Id) -> Vec<Output<'d>> {
        let body = self.body(function);
        let (mut slicer, mut all) =
            (Slicer { analysis: self, body: &body, operands: FxHashMap::default() }, Vec::new());
        for (at, step) in body.steps.iter().enumerate() {
            let callee = names::stem(body.callee(at));
            let is_followed = !names::is_runtime(callee)
                || callee.contains(".mapassign")
                || callee == "runtime.newproc"
                || names::sends(callee);
            match (step.action, body.steps[at].symbol, step.pointer) {
                (Action::Store, Some((_, name)), _) => all.push(slicer.stored(at, Sink::Variable(name))),
                (Action::Store, _, Some((base, offset))) if !is_barrier_buffer(&body, at, base) => {
                    all.push(slicer.stored(at, Sink::Field(offset)));
                }
                (Action::Call, Some(_), _) | (Action::Return, ..) if is_followed => {
                    for place in step.reads.iter().copied() {
                        let sink = match place {
                            _ if callee.is_empty() => Sink::Result(body.outside(place)),
                            Place::Slot(_) if names::sends(callee) => Sink::Argument(callee, IN_FRAME),
                            _ => Sink::Argument(callee, place),
                        };
                        let parts = step.lent(place).chain([place]);
                        let origins = parts.flat_map(|part| body.origins(at, part)).collect();
                        all.push(Output { place, ..slicer.output(at, sink, origins) });
                    }
                }
                (Action::Call, None, _) => {
                    let Some((.., offset)) = table_load(&body, at) else { continue };
                    // The arguments end before the first register that an earlier call has overwritten.
                    for place in PASSED {
                        let origins = body.origins(at, place);
                        let is_set =
                            |at: usize| body.steps[at].writes.contains(&place) || body.is_indirect(at);
                        if !origins.iter().all(|(origin, own)| *own != place || origin.is_none_or(is_set)) {
                            break;
                        }
                        all.push(Output {
                            place,
                            ..slicer.output(at, Sink::Indirect(offset, place), origins)
                        });
                    }
                }
                _ => {}
            }
        }
        all
    }

    /// Whether data is a literal of the compiler, and larger than the header of a string or a slice.
    fn is_template(&self, id: Id) -> bool {
        let symbol = self.program.symbol(id);
        symbol.name.contains("..stmp_") && self.program.bytes(symbol).len() > 3 * size_of::<u64>()
    }
}

pub(crate) fn is_barrier_buffer(body: &Body<'_>, at: usize, base: Place) -> bool {
    body.makers(at, base)
        .filter_map(|origin| body.steps[origin].symbol)
        .any(|(_, name)| name.contains("gcWriteBarrier"))
}

impl<'d> Slicer<'_, 'd> {
    fn stored(&mut self, at: usize, sink: Sink<'d>) -> Output<'d> {
        let step = &self.body.steps[at];
        let mut output = self.output(
            at,
            sink,
            step.reads.iter().flat_map(|place| self.body.origins(at, *place)).collect(),
        );
        output.inputs.extend((step.number != 0).then_some(Input::Number(step.number)));
        output
    }

    fn output(&mut self, at: usize, sink: Sink<'d>, mut open: Vec<Origin>) -> Output<'d> {
        let (body, program) = (self.body, self.analysis.program);
        let (mut inputs, mut functions, mut seen) = (BTreeSet::new(), Vec::new(), FxHashSet::default());
        while let Some((origin, place)) = open.pop() {
            let Some(origin) = origin else {
                inputs.extend(PASSED.iter().position(|passed| *passed == place).map(Input::Parameter));
                continue;
            };
            if !seen.insert(origin) {
                continue;
            }
            let step = &body.steps[origin];
            inputs.extend((step.number != 0).then_some(Input::Number(step.number)));
            inputs.extend((step.action == Action::FrameAddress).then_some(Input::Frame));
            let is_set = step.action == Action::Store && (step.number != 0 || !step.reads.is_empty());
            inputs.extend(step.pointer.filter(|_| is_set).map(|(_, offset)| Input::Field(offset)));
            // That address only stands for an empty value.
            if let Some((id, _)) = body.steps[origin].symbol.filter(|(_, name)| *name != "runtime.zerobase") {
                let symbol = program.symbol(id);
                functions
                    .extend((symbol.kind == Kind::Function && step.action != Action::Call).then_some(id));
                if symbol.is_named || symbol.kind == Kind::Function {
                    inputs.insert(Input::Symbol(names::stem(symbol.name)));
                } else {
                    let parts = self.analysis.targets(id).chain([id]).map(|part| program.symbol(part));
                    let plain = parts.filter(|part| part.references.is_empty());
                    inputs.extend(plain.map(|part| Input::Data(program.bytes(part))));
                    if self.analysis.is_template(id) {
                        let pointers: FxHashSet<_> =
                            symbol.references.iter().map(|reference| reference.offset as usize).collect();
                        let words = (0..)
                            .step_by(size_of::<u64>())
                            .zip(program.bytes(symbol).chunks(size_of::<u64>()));
                        inputs.extend(
                            words.filter(|(at, _)| !pointers.contains(at)).map(|(_, word)| Input::Data(word)),
                        );
                    }
                }
            }
            open.extend(self.operands.entry(origin).or_insert_with(|| operands(body, origin)).iter());
        }
        Output { at, place: IN_FRAME, sink, inputs, functions }
    }
}

fn operands(body: &Body<'_>, at: usize) -> Vec<Origin> {
    let step = &body.steps[at];
    let base = step.pointer.filter(|_| step.action != Action::Store).map(|(base, _)| base);
    let mut all: Vec<_> =
        step.reads.iter().copied().chain(base).flat_map(|place| body.origins(at, place)).collect();
    if step.action == Action::Call && body.callee(at) != "runtime.growslice" {
        let fills = |(user, place): &(usize, Place)| {
            let step = &body.steps[*user];
            step.action == Action::Store && step.base() == Some(*place)
                || body.callee(*user).starts_with("runtime.mapassign") && *place == PASSED[1]
                || body.callee(*user).contains(").Set") && *place == PASSED[0]
        };
        all.extend(
            body.uses((Some(at), PASSED[0]))
                .into_iter()
                .filter(fills)
                .map(|(user, place)| (Some(user), place)),
        );
    }
    all
}
