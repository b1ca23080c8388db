//! Turns the code of a function into steps, with the conventions of Go's calls, frames and runtime.

use std::rc::Rc;
use std::sync::LazyLock;

use rustc_hash::FxHashSet;
use suture_flow::{Action, Body, Effect, Models, PASSED, Place, Step};

use super::{channels, passing};
use crate::arch::{self, Decoded};
use crate::link_map::Id;
use crate::names;
use crate::program::Program;

pub(super) static MODELS: LazyLock<Models> =
    LazyLock::new(|| Models::parse(Models::GO).expect("a test reads it"));

/// A field in code: its offset, its target, and the offset in that.
pub(crate) type Link = (usize, Id, i64);
pub(crate) type Lifted<'d> = (Rc<Body<'d>>, Rc<[Decoded]>);

/// Lifts any version of a function. `links` ascend, and lead to symbols of `program`.
pub(super) fn lift<'d>(program: &Program<'_, 'd>, function: Id, code: &[u8], links: &[Link]) -> Lifted<'d> {
    let link = |bytes: std::ops::Range<usize>| {
        links[..links.partition_point(|link| link.0 < bytes.end)].last().filter(|link| link.0 >= bytes.start)
    };
    let is_duff = |link: &&Link| program.symbol(link.1).name == "runtime.duffcopy";
    let (mut steps, mut decoded): (Vec<Step<'d>>, _) =
        arch::operations(code, |bytes| Some(link(bytes).filter(is_duff)?.2));
    let frame_size = arch::frame_size(code);
    for (step, decoded) in steps.iter_mut().zip(&mut decoded) {
        if let Some((field, target, addend)) = link(step.bytes.clone()).filter(|link| !is_duff(link)) {
            let id = program.behind_value(*target);
            step.symbol = Some((id, program.symbol(id).name));
            // An addend is lower by the distance from its field to the end of the instruction.
            decoded.offset = addend.wrapping_add((step.bytes.end - field) as i64);
        }
        if step.action == Action::Call {
            describe_call(program, step, decoded);
        } else if step.action == Action::Return {
            step.reads =
                passing::places(program, function, true).iter().map(|own| own.shifted(frame_size)).collect();
        }
    }
    let next = connect(&steps, &decoded);
    ignore_stack_growth(&mut steps);
    add_small_fields(&mut steps);
    let mut body = Body::new(steps, next, frame_size, &MODELS);
    pass_messages(&mut body);
    for at in 0..body.steps.len() {
        body.steps[at].containers = containers(&body, at);
        lend(program, &mut body, at);
    }
    (Rc::new(body), decoded.into())
}

fn describe_call(program: &Program<'_, '_>, step: &mut Step<'_>, decoded: &mut Decoded) {
    // Nothing describes an indirect call. Most have a receiver, which follows the address here.
    let Some((callee, name)) = step.symbol else { return step.reads.push(PASSED[0]) };
    let is_any =
        |starts: &[&str]| starts.iter().any(|start| name.trim_start_matches("runtime.").starts_with(start));
    if is_any(&["gcWriteBarrier", "duff"]) {
        step.action = Action::Compute;
        step.writes
            .extend(name.ends_with(|last: char| last.is_ascii_digit()).then_some(arch::BARRIER_BUFFER));
    } else if name.starts_with("runtime.") && is_any(&["panic", "goPanic", "gopanic", "morestack"]) {
        (step.action, decoded.falls_through) = (Action::Compute, is_any(&["morestack"]));
    } else if let "runtime.memequal" | "runtime.cmpstring" = name {
        // Assembly has no signature.
        (step.reads, step.writes) = (PASSED[..if is_any(&["cmp"]) { 4 } else { 3 }].into(), vec![PASSED[0]]);
    } else {
        [step.reads, step.writes] =
            [false, true].map(|is_result| passing::places(program, callee, is_result));
    }
}

fn connect(steps: &[Step<'_>], decoded: &[Decoded]) -> Vec<Vec<usize>> {
    let mut is_reached = vec![false; steps.len()];
    let successors = |(at, own): (usize, &Decoded)| {
        let jump = own.jump.map(|to| steps.partition_point(|other| other.bytes.start < to));
        // The jump to the entry only repeats the check of the stack.
        let all = own
            .falls_through
            .then_some(at + 1)
            .into_iter()
            .chain(jump)
            .filter(|to| (1..steps.len()).contains(to));
        all.inspect(|to| is_reached[*to] = true).collect()
    };
    let mut next: Vec<Vec<_>> = decoded.iter().enumerate().map(successors).collect();
    // The cases of a jump table are the code that nothing else leads to.
    for (_, cases) in steps.iter().zip(&mut next).filter(|(step, _)| step.action == Action::Switch) {
        cases.extend((1..steps.len()).filter(|at| !is_reached[*at]));
    }
    next
}

/// The registers are saved for `morestack` before the frame exists, so those slots are none of the frame's.
fn ignore_stack_growth(steps: &mut [Step<'_>]) {
    let call = steps
        .iter()
        .rposition(|step| step.symbol.is_some_and(|(_, name)| name.starts_with("runtime.morestack")));
    let before = steps[..call.unwrap_or(0)].iter_mut().rev();
    before.take_while(|step| step.action == Action::Copy).for_each(|step| step.reads.clear());
}

/// A step that moves several words of the frame also moves the fields that begin inside them.
fn add_small_fields(steps: &mut [Step<'_>]) {
    let (all, mut seen) =
        (steps.iter().flat_map(|step| step.reads.iter().chain(&step.writes)), FxHashSet::default());
    let small: Vec<_> = all.copied().filter(|place| place.word() != *place && seen.insert(*place)).collect();
    for places in steps.iter_mut().flat_map(|step| [&mut step.reads, &mut step.writes]) {
        if !small.is_empty() && places.iter().filter(|place| matches!(place, Place::Slot(_))).count() > 1 {
            let inside: Vec<_> =
                small.iter().copied().filter(|field| places.contains(&field.word())).collect();
            places.extend(inside);
        }
    }
}

/// A message for a channel leaves through slots that the function only writes.
fn pass_messages(body: &mut Body<'_>) {
    let sends: Vec<_> = body.all(Action::Call).filter(|at| body.does(*at, Effect::Sends)).collect();
    let steps = || body.steps.iter().filter(|_| !sends.is_empty());
    let mut known: FxHashSet<_> = steps().flat_map(|step| &step.reads).collect();
    let written = steps().flat_map(|step| &step.writes);
    let slots: Vec<_> =
        written.filter(|place| matches!(place, Place::Slot(_)) && known.insert(place)).copied().collect();
    for at in sends {
        body.steps[at].reads.extend(&slots);
    }
}

/// The runtime writes a message into the frame. It also puts the pointers to the key and the value of a map there.
fn containers(body: &Body<'_>, call: usize) -> Vec<(Place, Option<Place>)> {
    match body.callee(call) {
        // Any method of an interface may look its result up in its receiver.
        _ if body.is_indirect(call) => body.steps[call].reads.iter().map(|place| (*place, None)).collect(),
        "runtime.mapiterinit" | "runtime.mapIterStart" => {
            let start =
                body.makers(call, PASSED[2]).find_map(|from| body.steps[from].address).map(Place::Slot);
            [0, 8].map(|offset| (PASSED[1], start.map(|start| start.shifted(offset)))).into()
        }
        name if name.starts_with("runtime.mapaccess") => vec![(PASSED[1], None)],
        name if names::is_shared_map(name) => vec![(PASSED[0], None)],
        name if names::receives(name) => channels::received(body, call),
        _ => Vec::new(),
    }
}

/// Gives the calls that get an address in the frame the slots of that object: the first, and those that are used.
fn lend(program: &Program<'_, '_>, body: &mut Body<'_>, at: usize) {
    let Some(start) = body.steps[at].address.filter(|_| body.is(at, Action::FrameAddress)) else { return };
    for (call, argument) in body.users(at).collect::<Vec<_>>() {
        let Some(len) = lent_len(program, body, call, argument) else { continue };
        let all = body.steps.iter().flat_map(|step| step.reads.iter().chain(&step.writes)).copied();
        let inside =
            all.filter(|place| matches!(place, Place::Slot(offset) if offset.wrapping_sub(start) < len));
        let slots: std::collections::BTreeSet<_> = inside.chain([Place::Slot(start)]).collect();
        body.steps[call].loans.extend(slots.into_iter().map(|slot| (argument, slot)));
    }
}

/// The size of the object that an argument points to. The standard library mostly gets buffers and messages.
fn lent_len(program: &Program<'_, '_>, body: &Body<'_>, call: usize, argument: Place) -> Option<u64> {
    let scans = body.callee(call).starts_with("fmt.") && body.does(call, Effect::Decodes);
    let callee = body
        .target(call)
        .filter(|_| body.is(call, Action::Call) && (scans || !names::is_standard(body.callee(call))))?;
    let (_, kind) =
        passing::typed(program, callee, false).into_iter().find(|(place, _)| *place == argument)?;
    if let Some(element) =
        kind.strip_prefix("[]").filter(|own| scans || !["uint8", "interface {}"].contains(own))
    {
        let length = *PASSED.iter().skip_while(|place| **place != argument).nth(1)?;
        let count = body.makers(call, length).map(|from| body.steps[from].number).max()?;
        return Some(program.facts.size(element).saturating_mul(count));
    }
    Some(program.facts.size(kind.strip_prefix('*')?))
}
