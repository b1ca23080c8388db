//! Old code that can go on after the switch: frames of goroutines, and closures that were made before it.
//!
//! What can be counted in a process is listed for that. What can't is refused.

use suture_delta::go::OldCode;
use suture_delta::model::Range;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_diff::Options;
use suture_flow::{Action, Body, Effect, Origin, Place, Program as _, Use};

use super::RESTART;
use super::pairs::{Apart, Pairs};
use crate::analysis::Analysis;
use crate::arch;
use crate::descriptor::Descriptor;
use crate::link_map::{Id, Kind};
use crate::names;
use crate::program::Program;

/// The runtime's functions in which a goroutine waits for a channel.
const WAITS: [&str; 3] = ["runtime.selectgo", "runtime.chanrecv1", "runtime.chanrecv2"];

#[derive(Default)]
pub(super) struct Found {
    pub(super) refusals: Vec<Refusal>,
    pub(super) notes: Vec<String>,
    /// The functions of the old build that must have ended before a process is protected.
    pub(super) functions: Vec<(Id, OldCode)>,
}

pub(super) fn find(pairs: &Pairs<'_, '_>, options: &Options) -> Found {
    let (old, mut found) = (pairs.old, Found::default());
    let analysis = std::cell::LazyCell::new(|| Analysis::new(old));
    for (id, ..) in pairs.replaced() {
        found.add(old, id, 0, true);
    }
    for (id, symbol) in old.symbols().filter(|(_, symbol)| symbol.kind == Kind::Function) {
        let is_exempt = options.ignored_symbols.contains(symbol.name) || names::is_init(symbol.name);
        let Some(why) = pairs.left_behind(id).filter(|_| !is_exempt) else { continue };
        // A function that the new build doesn't link may have closures, and may be kept in tables.
        let is_part_of_fix = |id: &Id| {
            let stem = names::stem(old.symbol(*id).name);
            pairs.new.find(stem, false).is_some() || stem.ends_with(".glob.")
        };
        let users = || old.users(id).iter().map(|user| (*user, old.symbol(*user)));
        let is_value = users().any(|(user, symbol)| {
            names::is_function_value(symbol.name) && old.users(user).iter().any(is_part_of_fix)
        });
        // A value that is only passed down ends with the frame of its maker, which is counted.
        if is_value && !analysis.is_only_passed_down(id)
            || why.is_some() && users().any(|(_, symbol)| symbol.kind == Kind::Itab)
        {
            found.refusals.push(unreachable_values(old, id, why));
        }
        let size = closure_size(old, id);
        if size > 0 && is_part_of_fix(&id) {
            found.notes.push(format!(
                "{}: closures that were made before the switch keep the old code, since the code that makes them has changed; \
                 `suture ps` counts them",
                symbol.name
            ));
        }
        found.add(old, id, size, why.is_some());
    }
    found
}

impl Found {
    fn add(&mut self, old: &Program<'_, '_>, id: Id, closure_size: u64, is_changed: bool) {
        let symbol = old.symbol(id);
        let flow = if is_changed { arch::flow(old.bytes(symbol)) } else { arch::Flow::default() };
        let mut calls = flow.loops.iter().filter_map(|bytes| symbol.reference_at(bytes.start + 1));
        let waits = calls.any(|reference| WAITS.contains(&old.symbol(reference.target).name));
        let help = format!("change a function that it calls, and that is not inlined, or {RESTART}");
        match symbol.name {
            _ if !is_changed => {}
            "main.main" => {
                self.refusals.push(old.refusal(id, RefusalCode::NeverReturns, "it runs once, as long as the program", &help));
            }
            name if names::is_runtime(name) => {
                self.refusals.push(old.refusal(id, RefusalCode::UnsupportedRuntime, "it is part of Go's runtime", RESTART));
            }
            _ if !flow.loops.is_empty() && !flow.ends => {
                let message = "it is a loop without an end, so goroutines that are in it keep the old code";
                self.refusals.push(old.refusal(id, RefusalCode::NeverReturns, message, &help));
            }
            name if waits => self.notes.push(format!(
                "{name} waits for a channel in a loop: goroutines that are in it keep the old code until it returns; \
                 `suture ps` counts them"
            )),
            _ => {}
        }
        let range = Range { start: symbol.address, end: symbol.address + u64::from(symbol.size.max(1)) };
        self.functions.push((id, OldCode { name: symbol.name.to_owned(), range, closure_size }));
    }
}

fn unreachable_values(old: &Program<'_, '_>, id: Id, why: Option<Apart>) -> Refusal {
    let code = if why == Some(Apart::Entry) {
        RefusalCode::FunctionTooShort
    } else {
        RefusalCode::UnresolvedReference
    };
    let cause = why.unwrap_or(Apart::Captures).cause();
    let message =
        format!("it {cause}, and the process may keep it as a value, which would keep running the old code");
    let help = format!(
        "change only the function or only the code that takes its value, or {RESTART}; \
         if no such value outlives a call, say --ignore-symbol '{}'",
        old.symbol(id).name
    );
    old.refusal(id, code, &message, &help)
}

/// The closure of a `go` statement runs only in its goroutine, which is counted. Afterwards it is garbage, and may stay so for long.
pub(super) fn without_spent_closures(
    old: &Analysis<'_, '_>,
    mut all: Vec<(Id, OldCode)>,
) -> Vec<(Id, OldCode)> {
    for (id, code) in all.iter_mut().filter(|(_, code)| code.closure_size > 0) {
        let is_spent_in = |user| {
            let body = old.body(user);
            body.steps_with(*id).next().is_some() && body.steps_with(*id).all(|at| only_starts(&body, at))
        };
        if old.using(*id).next().is_some() && old.using(*id).all(is_spent_in) {
            code.closure_size = 0;
        }
    }
    all
}

/// Whether the address that a step takes goes only into a new object, and that only to a new goroutine.
fn only_starts(body: &Body<'_>, at: usize) -> bool {
    let is_started = |object @ (made, _): Origin| {
        let is_own = |(at, place): Use| match body.steps[at].action {
            Action::Load | Action::Store => !body.steps[at].reads.contains(&place),
            _ => body.does(at, Effect::Starts),
        };
        let is_lent = |place| {
            body.steps.iter().any(|step| {
                matches!((step.address, place), (Some(start), Place::Slot(slot)) if start == slot)
                    || step.loans.iter().any(|loan| loan.1 == place)
            })
        };
        made.is_some_and(|at| body.does(at, Effect::Allocates))
            && body.possible_uses(object).into_iter().all(is_own)
            && !body.places(object).any(is_lent)
    };
    let is_stored = |(at, _): Use| {
        let base = body.steps[at].base().filter(|_| body.is(at, Action::Store));
        base.is_some_and(|base| body.origins(at, base).into_iter().all(is_started))
    };
    body.is(at, Action::Compute) && body.users(at).next().is_some() && body.users(at).all(is_stored)
}

/// The most bytes that a closure of this function has on the heap, or 0 if none is there.
fn closure_size(old: &Program<'_, '_>, id: Id) -> u64 {
    let makers = old.users(id).iter().map(|user| old.symbol(*user)).filter(|user| {
        let mut references = user.references.iter().filter(|reference| reference.target == id);
        user.kind == Kind::Function
            && references.any(|own| !arch::is_call(old.bytes(user), own.offset as usize))
    });
    let types = makers.flat_map(|maker| &maker.references).map(|reference| reference.target);
    let types = types
        .filter(|own| old.symbol(*own).kind == Kind::Type && names::is_closure_type(old.symbol(*own).name));
    types.map(|own| Descriptor::of(old, own).size()).max().unwrap_or(0)
}
